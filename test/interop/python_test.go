package interop

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	sdk = "../../sdk/python"
	// debianPython is the interpreter that has Debian's packages. Another one may come before it on the PATH.
	debianPython = "/usr/bin/python3"
)

// python returns an interpreter that the SDK supports, or skips the test.
func python(t *testing.T) string {
	t.Helper()
	const question = "import sys; print(int(sys.version_info >= (3, 9)), sys.executable)"
	out, _, err := run(t, "", nil, "", "python3", "-c", question)
	if err != nil {
		lacking(t, "there is no python3", "install Python 3.9 or later")
	}
	enough, executable, _ := strings.Cut(strings.TrimSpace(out), " ")
	if enough != "1" {
		lacking(t, executable+" is too old", "install Python 3.9 or later")
	}
	return executable // python3 may be a script that looks for it
}

// pythonWith returns an interpreter that can import all of the modules, or skips the test.
func pythonWith(t *testing.T, modules string) string {
	t.Helper()
	for _, interpreter := range []string{debianPython, "python3"} {
		if _, _, err := run(t, "", nil, "", interpreter, "-c", "import "+modules); err == nil {
			return interpreter
		}
	}
	lacking(t, "no python3 here has "+modules, "install Debian's packages of that name, as .ci/run does")
	return ""
}

func pythonWithAuthlib(t *testing.T) string {
	t.Helper()
	return pythonWith(t, "authlib.integrations.requests_client")
}

// script runs Python that has to succeed and returns what it printed. Warnings are errors, such as of a connection
// that is left open.
func script(t *testing.T, interpreter string, environment []string, stdin string, argv ...string) string {
	t.Helper()
	here, err := filepath.Abs(sdk)
	require.NoError(t, err)
	environment = append([]string{"PYTHONPATH=" + here, "PYTHONDONTWRITEBYTECODE=1"}, environment...)
	out, stderr, err := run(t, "", environment, stdin, append([]string{interpreter}, argv...)...)
	require.NoError(t, err, "%s\n%s", out, stderr)
	return out
}

var testsRan = regexp.MustCompile(`(?m)^Ran (\d+) tests in .*\n\nOK`)

// The client's own tests need no node.
func TestUnitTestsOfThePythonClient(t *testing.T) {
	unitTests(t, python(t), 90, "test_async", "test_kept", "test_nouns", "test_package", "test_retries", "test_sessions", "test_settings")
}

func TestUnitTestsOfThePythonValidator(t *testing.T) {
	unitTests(t, pythonWith(t, "cryptography"), 50, "test_validator", "test_middleware")
}

// unitTests runs some modules of the client's tests, which must have so many at least.
func unitTests(t *testing.T, interpreter string, least int, modules ...string) {
	t.Helper()
	t.Parallel()
	argv := []string{interpreter, "-W", "error", "-m", "unittest"}
	for _, module := range modules {
		argv = append(argv, "tests."+module)
	}
	_, stderr, err := run(t, sdk, []string{"PYTHONDONTWRITEBYTECODE=1"}, "", argv...)
	require.NoError(t, err, stderr)
	found := testsRan.FindStringSubmatch(stderr)
	require.NotNil(t, found, stderr)
	ran, err := strconv.Atoi(found[1])
	require.NoError(t, err)
	require.GreaterOrEqual(t, ran, least, "some of the tests were not found")
}

func TestNoTestOfThePythonClientIsForgotten(t *testing.T) {
	source, err := os.ReadFile("python_test.go")
	require.NoError(t, err)
	files, err := filepath.Glob(sdk + "/tests/test_*.py")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		require.Contains(t, string(source), `"`+strings.TrimSuffix(filepath.Base(file), ".py")+`"`)
	}
}

// What type checkers say to programs that use the client rests on its own annotations.
func TestPythonClientIsTyped(t *testing.T) {
	interpreter := pythonWith(t, "mypy")
	t.Parallel()
	out, _, err := run(t, sdk, nil, "", interpreter, "-m", "mypy", "--strict", "--cache-dir", t.TempDir(), "deputy", "tests/typed.py")
	require.NoError(t, err, out)
}
