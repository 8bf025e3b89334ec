package main

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/test/testgateway"
)

func TestGatewayExecExplainsWrongUsage(t *testing.T) {
	alone(t)
	t.Setenv(envSessionToken, "")
	for flags, want := range map[string]string{
		"--tool a=b":                           "add it after --",
		"sh":                                   "add --tool",
		"--tool a sh":                          "PATTERN=SCOPE",
		"--tool a=b --tool a=c sh":             "twice",
		"--tool a*=b --tool *a=c sh":           "ambiguous",
		"--tool a=b sh":                        envSessionToken,
		"--tool a=b --client-secret-file - sh": "standard input",
		"--tool a=b --session-token-file f sh": "role gateway",
		"--tool a=b --session-token-file f --scope b sh":              "excludes",
		"--tool a=b --session-token-file f --secret-env K=hunter2 sh": "does not exist",
	} {
		got := deputy(t, "", strings.Fields("gateway exec --application files "+flags)...)
		require.Equal(t, exitUsage, got.code, flags)
		require.Contains(t, got.err, want)
		require.NotContains(t, got.err, "hunter2")
	}
}

func TestGatewayExecGivesTheServerOnlyItsOwnSecrets(t *testing.T) {
	files, home := testgateway.NewFiles(t), t.TempDir()
	agent, secret := files.Agent(t), filepath.Join(home, "secret")
	require.NoError(t, os.WriteFile(secret, []byte("hunter2\r\n"), 0o600))
	const response = `{"jsonrpc":"2.0","id":1,"result":{}}`
	cmd := exec.CommandContext(t.Context(), os.Args[0], "gateway", "exec", "--application", "files", "--tool", "read=files.read", "--secret-env", "KEY="+secret,
		"sh", "-c", "env >&2; read line; echo '"+response+"'; exit 7")
	cmd.Env = []string{
		asCommand + "=1", "HOME=" + home, "PATH=" + os.Getenv("PATH"), envAddress + "=" + files.Cluster.URL(0), envToken + "=" + files.Cluster.RootToken(),
		envClientID + "=" + agent.ID, envClientSecret + "=" + agent.Secret,
	}
	var log strings.Builder
	cmd.Stdin, cmd.Stderr = strings.NewReader(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"read"}}`), &log
	out, err := cmd.Output()
	require.EqualError(t, err, "exit status 7", log.String())
	require.Equal(t, response+"\n", string(out))
	require.Contains(t, log.String(), "KEY=hunter2\n")
	require.NotContains(t, log.String(), "DEPUTY_")
	require.DirExists(t, filepath.Join(home, ".local", "state", "deputy", "spool"))
	agent.RequireOutcomes("")
}

func TestGatewayExecReusesItsSpoolAfterAKill(t *testing.T) {
	files, spool := testgateway.NewFiles(t), t.TempDir()
	agent := files.Agent(t)
	const call = `{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"read"}}` + "\n"
	command := func(output string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "gateway", "exec", "--application", "files", "--tool", "read=files.read", "--spool", spool,
			"sh", "-c", "read line; echo '"+output+"'; cat")
		cmd.Env = []string{
			asCommand + "=1", "HOME=" + t.TempDir(), "PATH=" + os.Getenv("PATH"), envAddress + "=" + files.Cluster.URL(0),
			envToken + "=" + files.Cluster.RootToken(), envSessionToken + "=" + agent.Token(0),
		}
		return cmd
	}
	first := command(`{"jsonrpc":"2.0","method":"notifications/progress"}`)
	in, err := first.StdinPipe()
	require.NoError(t, err)
	out, err := first.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, first.Start())
	io.WriteString(in, call)
	line, _ := bufio.NewReader(out).ReadString('\n')
	require.Contains(t, line, "progress")
	require.NoError(t, first.Process.Kill())
	require.EqualError(t, first.Wait(), "signal: killed")

	second := command(`{"jsonrpc":"2.0","id":1,"result":{}}`)
	in, err = second.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, second.Start())
	io.WriteString(in, call)
	agent.RequireOutcomes("unknown", "")
	in.Close()
	require.NoError(t, second.Wait())
	require.NoDirExists(t, filepath.Join(spool, "2"))
}
