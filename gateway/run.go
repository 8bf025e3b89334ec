package gateway

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/deputy-id/deputy/internal/ops"
)

const (
	// closeTimeout bounds each last step of a shutdown: the responses of ended calls, and the upload of their records.
	closeTimeout = 5 * time.Second
	statusPoll   = time.Second
)

// Run serves until ctx ends, and then lets open calls finish for timeouts.shutdown. Stops still apply during that time.
func (g *Gateway) Run(ctx context.Context) error {
	defer g.release()
	public := &http.Server{
		Handler: &g.router, ConnContext: withConn, MaxHeaderBytes: maxHeaderBytes, IdleTimeout: keepAlive,
		ReadHeaderTimeout: min(headerTimeout, g.config.Timeouts.Request), ReadTimeout: g.config.Timeouts.Request,
		ErrorLog: slog.NewLogLogger(g.logger.Handler(), slog.LevelWarn),
	}
	private := ops.NewServer(g.registry, g.serveReady)
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	tasks, background := errgroup.WithContext(background)
	tasks.Go(func() error { return g.guard.Run(background) })
	tasks.Go(func() error { return g.tls.Run(background) })
	tasks.Go(func() error { return g.logStatus(background) })
	tasks.Go(func() error { return serve(public, g.public) })
	tasks.Go(func() error { return serve(private, g.ops) })
	g.logger.Info("the gateway listens", "url", g.URL(), "ops", g.OpsURL())
	select {
	case <-ctx.Done():
	case <-background.Done():
	}
	g.drain(background, public)
	_ = private.Close()
	stop()
	return tasks.Wait()
}

func serve(server *http.Server, listener net.Listener) error {
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// drain keeps the listener open, so that new calls get a 503 that is safe to retry elsewhere.
func (g *Gateway) drain(ctx context.Context, public *http.Server) {
	g.logger.Info("the gateway shuts down after its open calls", "limit", g.config.Timeouts.Shutdown)
	calls, cancel := context.WithTimeout(ctx, g.config.Timeouts.Shutdown)
	defer cancel()
	g.guard.Drain(calls)
	responses, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	if public.Shutdown(responses) != nil {
		_ = public.Close()
	}
}

func (g *Gateway) release() {
	for _, listener := range []net.Listener{g.public, g.ops} {
		if listener != nil {
			_ = listener.Close() // its server may have closed it
		}
	}
	for _, tool := range g.upstreams {
		tool.Close()
	}
	if g.guard == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if err := g.guard.Close(ctx); err != nil {
		g.logger.Warn("the cluster did not confirm the shutdown; keep the spool for the next start", "error", err)
	}
	g.nodes.close()
}
