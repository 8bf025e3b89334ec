package load

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/bench/result"
)

// speak serves connections with a function of the test's own until the test ends.
func speak(t *testing.T, with func(c net.Conn)) (address string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				defer c.Close()
				with(c)
			})
		}
	})
	t.Cleanup(func() {
		require.NoError(t, listener.Close())
		serving.Wait()
	})
	return listener.Addr().String()
}

// eachRequest reads one request after the other, and has them answered.
func eachRequest(c net.Conn, answer func(c net.Conn, body []byte)) {
	in := bufio.NewReader(c)
	for {
		r, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		answer(c, body)
	}
}

const okAnswer = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"

func TestAnswersThatComeInPiecesAreWaitedFor(t *testing.T) {
	address := speak(t, func(c net.Conn) {
		eachRequest(c, func(c net.Conn, _ []byte) {
			for i := range okAnswer {
				fmt.Fprint(c, okAnswer[i:i+1])
			}
		})
	})

	got := runOpen(t, planOf(address), 2, Constant(100, 300*time.Millisecond))

	require.EqualValues(t, 30, got.Total().Completed, "%v", got.Total().Errors)
}

// Far more than a socket takes at once.
func TestLargeRequestsAreSentWholly(t *testing.T) {
	const size = 2 << 20
	var wrong atomic.Int64
	body := bytes.Repeat([]byte("0123456789abcdef"), size/16)
	address := speak(t, func(c net.Conn) {
		eachRequest(c, func(c net.Conn, got []byte) {
			if !bytes.Equal(got, body) {
				wrong.Add(1)
			}
			fmt.Fprint(c, okAnswer)
		})
	})
	plan := planOf(address)
	request := append(fmt.Appendf(nil, "POST / HTTP/1.1\r\nHost: test.invalid\r\nContent-Length: %d\r\n\r\n", size), body...)
	plan.Operations[0].Request = func(*Call) []byte { return request }

	got := runOpen(t, plan, 2, Constant(20, 300*time.Millisecond))

	require.EqualValues(t, 6, got.Total().Completed, "%v", got.Total().Errors)
	require.Zero(t, wrong.Load())
}

func TestAnAnswerThatDoesNotComeIsATimeoutAndItsConnectionIsReplaced(t *testing.T) {
	var connections atomic.Int64
	release := make(chan struct{})
	address := speak(t, func(c net.Conn) {
		first := connections.Add(1) == 1
		eachRequest(c, func(c net.Conn, _ []byte) {
			if first {
				<-release
			}
			fmt.Fprint(c, okAnswer)
		})
	})
	defer close(release)
	plan := planOf(address)
	plan.Timeout = 400 * time.Millisecond

	got := runOpen(t, plan, 1, Constant(20, time.Second))

	op := got.Operations[0]
	require.EqualValues(t, 20, op.Sent+op.Skipped)
	require.Positive(t, op.Errors[result.ErrorTimeout], "%v", op.Errors)
	require.Positive(t, op.Completed)
	require.GreaterOrEqual(t, connections.Load(), int64(2))
}

func TestARefusedConnectionIsAFailureOfEachRequest(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	address := listener.Addr().String()
	require.NoError(t, listener.Close())
	got := runOpen(t, planOf(address), 4, Constant(200, 200*time.Millisecond))

	require.EqualValues(t, 40, got.Total().Errors[result.ErrorConnect], "%v", got.Total().Errors)
	require.Zero(t, got.Total().Completed)
}

func TestFailuresOfAnOpenLoadAreCountedByKind(t *testing.T) {
	say := func(text string) func(net.Conn, []byte) { return func(c net.Conn, _ []byte) { fmt.Fprint(c, text) } }
	for name, a := range map[string]struct {
		answer func(net.Conn, []byte)
		kind   Failure
	}{
		"status":         {say("HTTP/1.1 503 Unavailable\r\nContent-Length: 0\r\n\r\n"), "http 503"},
		"closed":         {func(c net.Conn, _ []byte) { c.Close() }, result.ErrorClosed},
		"not understood": {say("HTTP/1.1 200 OK\r\n\r\n"), result.ErrorMalformed},
		"too much":       {say(okAnswer + "more"), result.ErrorMalformed},
	} {
		t.Run(name, func(t *testing.T) {
			address := speak(t, func(c net.Conn) { eachRequest(c, a.answer) })

			got := runOpen(t, planOf(address), 2, Constant(100, 100*time.Millisecond))

			require.EqualValues(t, 10, got.Total().Errors[a.kind], "%v", got.Total().Errors)
			require.Zero(t, got.Total().Completed)
		})
	}
}

func TestAnOpenLoadKeepsItsConnectionsFromRunToRun(t *testing.T) {
	var connections atomic.Int64
	address := serve(t, func(ctx *fasthttp.RequestCtx) {
		if ctx.ConnRequestNum() == 1 {
			connections.Add(1)
		}
	})
	g := generatorOf(t, planOf(address), 4)

	for range 3 {
		require.Zero(t, runOf(t, g, Constant(400, 100*time.Millisecond)).Total().Failed)
	}

	require.EqualValues(t, 4, connections.Load())
}

func TestAConnectionThatANodeClosedWhileIdleIsNoFailure(t *testing.T) {
	plan := planOf(speak(t, func(c net.Conn) {
		eachRequest(c, func(c net.Conn, _ []byte) {
			fmt.Fprint(c, okAnswer)
			c.Close()
		})
	}))
	var g *Generator
	plan.Operations[0].Check = func(*Call, []byte) Failure {
		g.workers[0].conn.used = time.Now().Add(-2 * maxIdle)
		return ""
	}
	g = generatorOf(t, plan, 1)

	require.EqualValues(t, 3, runOf(t, g, Constant(30, 90*time.Millisecond)).Total().Completed)
}
