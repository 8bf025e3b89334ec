package load

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/bench/result"
)

// serve answers with the handler on a loopback port until the test ends.
func serve(t *testing.T, handler fasthttp.RequestHandler) (address string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := &fasthttp.Server{Handler: handler, CloseOnShutdown: true, Logger: log.New(io.Discard, "", 0)}
	done := make(chan error, 1)
	go func() { done <- server.Serve(listener) }()
	t.Cleanup(func() {
		require.NoError(t, server.Shutdown())
		require.NoError(t, <-done)
	})
	return listener.Addr().String()
}

func get(path string) []byte {
	return fmt.Appendf(nil, "GET %s HTTP/1.1\r\nHost: test.invalid\r\n\r\n", path)
}

func runOnce(t *testing.T, p Plan, connections int, duration time.Duration) *Sample {
	t.Helper()
	got, err := generatorOf(t, p, connections).RunClosed(t.Context(), duration)
	require.NoError(t, err)
	return got
}

func expecting(text, address string) Plan {
	p := planOf(address)
	p.Operations[0].Check = func(_ *Call, body []byte) Failure {
		if !strings.Contains(string(body), text) {
			return result.ErrorUnexpected
		}
		return ""
	}
	return p
}

func TestGeneratorCountsWhatTheServerServed(t *testing.T) {
	var served atomic.Int64
	address := serve(t, func(ctx *fasthttp.RequestCtx) {
		served.Add(1)
		ctx.SetBodyString(`{"ok":true}`)
	})

	got := runOnce(t, expecting(`"ok"`, address), 8, 100*time.Millisecond)

	require.Positive(t, got.Total().Completed)
	require.Equal(t, served.Load(), got.Total().Completed)
	require.Equal(t, got.Total().Completed, got.Operations[0].Latency.TotalCount())
	require.Zero(t, got.Total().Failed)
	require.GreaterOrEqual(t, got.Elapsed, 100*time.Millisecond)
	require.Positive(t, got.GeneratorCPU)
}

func TestGeneratorKeepsItsConnectionsFromRoundToRound(t *testing.T) {
	var connections atomic.Int64
	address := serve(t, func(ctx *fasthttp.RequestCtx) {
		if ctx.ConnRequestNum() == 1 {
			connections.Add(1)
		}
	})
	g := generatorOf(t, planOf(address), 4)

	for range 3 {
		_, err := g.RunClosed(t.Context(), 20*time.Millisecond)
		require.NoError(t, err)
	}

	require.EqualValues(t, 4, connections.Load())
}

func TestGeneratorGoesRoundItsRequestsAndAddresses(t *testing.T) {
	var first, second atomic.Int64
	paths := func(seen *atomic.Int64) fasthttp.RequestHandler {
		return func(ctx *fasthttp.RequestCtx) { seen.Or(1 << (ctx.Path()[1] - '0')) }
	}
	plan := planOf(serve(t, paths(&first)), serve(t, paths(&second)))
	plan.Operations[0].Request = func(call *Call) []byte { return get(fmt.Sprint("/", call.N%3)) }

	runOnce(t, plan, 6, 50*time.Millisecond)

	require.EqualValues(t, 0b111, first.Load())
	require.EqualValues(t, 0b111, second.Load())
}

func TestFailuresAreCountedByKind(t *testing.T) {
	for name, c := range map[string]struct {
		handler fasthttp.RequestHandler
		kind    Failure
	}{
		"status":       {func(ctx *fasthttp.RequestCtx) { ctx.SetStatusCode(429) }, "http 429"},
		"wrong answer": {func(ctx *fasthttp.RequestCtx) { ctx.SetBodyString(`{"active":false}`) }, result.ErrorUnexpected},
		"closed":       {func(ctx *fasthttp.RequestCtx) { ctx.Conn().Close() }, result.ErrorClosed},
		"not understood": {func(ctx *fasthttp.RequestCtx) {
			ctx.HijackSetNoResponse(true)
			ctx.Hijack(func(c net.Conn) { fmt.Fprint(c, "HTTP/1.1 200 OK\r\n\r\n") })
		}, result.ErrorMalformed},
	} {
		t.Run(name, func(t *testing.T) {
			address := serve(t, c.handler)

			got := runOnce(t, expecting(`"active":true`, address), 2, 30*time.Millisecond)

			require.Zero(t, got.Total().Completed)
			require.Positive(t, got.Total().Errors[c.kind], "%v", got.Total().Errors)
			require.Len(t, got.Total().Errors, 1, "%v", got.Total().Errors)
		})
	}
}

func TestADeadServerIsAFailureAndNotATightLoop(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	address := listener.Addr().String()
	require.NoError(t, listener.Close())

	got := runOnce(t, planOf(address), 1, 5*redialPause)

	require.Positive(t, got.Total().Errors[result.ErrorConnect])
	require.LessOrEqual(t, got.Total().Errors[result.ErrorConnect], int64(6))
}

func TestAnAnswerMayComeInPieces(t *testing.T) {
	answer := "HTTP/1.1 200 OK\r\nContent-Length: 2000\r\n\r\n" + strings.Repeat("x", 2000)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	go func() {
		c, err := listener.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		buf := make([]byte, 4096)
		if _, err := c.Read(buf); err != nil {
			return
		}
		for len(answer) > 0 {
			n := min(97, len(answer))
			if _, err := c.Write([]byte(answer[:n])); err != nil {
				return
			}
			answer = answer[n:]
		}
		_, _ = c.Read(buf) // until the client is done
	}()
	c := Conn{Node: Node{Address: listener.Addr().String()}}
	defer c.Close()

	r, err := c.Do(t.Context(), get("/"))

	require.NoError(t, err)
	require.Equal(t, 200, r.Status)
	require.Equal(t, strings.Repeat("x", 2000), string(r.Body))
}

func TestASilentServerIsATimeout(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	c := Conn{Node: Node{Address: listener.Addr().String()}}
	defer c.Close()
	c.Timeout = 20 * time.Millisecond

	_, err = c.Do(t.Context(), get("/"))

	require.Equal(t, result.ErrorTimeout, FailureOf(err))
}

func TestARunThatIsCalledOffEndsEarly(t *testing.T) {
	address := serve(t, func(*fasthttp.RequestCtx) {})
	g := generatorOf(t, planOf(address), 2)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()

	_, err := g.RunClosed(ctx, time.Minute)

	require.ErrorIs(t, err, context.DeadlineExceeded)
}

func TestAnExchangeDoesNotAllocate(t *testing.T) {
	address := serve(t, func(ctx *fasthttp.RequestCtx) { ctx.SetBodyString("ok") })
	c := Conn{Node: Node{Address: address}}
	defer c.Close()
	request := get("/")

	// The server is in the same process and allocates a little now and then: the average stays below one.
	require.Less(t, testing.AllocsPerRun(500, func() {
		if _, err := c.Do(context.Background(), request); err != nil {
			t.Fatal(err)
		}
	}), 1.0)
}
