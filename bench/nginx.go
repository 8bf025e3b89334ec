package bench

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"
)

// nginxConfig takes the number of workers, the tool, the node, a scope and a credential. Its check names no tool, so the node
// records nothing.
const nginxConfig = `
daemon off; pid nginx.pid; worker_processes %d; worker_rlimit_nofile 16384;
events { worker_connections 16384; }
http {
	access_log off; keepalive_requests 1000000000; keepalive_timeout 1h; proxy_http_version 1.1;
	client_body_temp_path nginx; proxy_temp_path nginx; fastcgi_temp_path nginx; uwsgi_temp_path nginx; scgi_temp_path nginx;
	upstream tool { server %s; keepalive 4096; keepalive_requests 1000000000; }
	upstream node { server %s; keepalive 4096; keepalive_requests 1000000000; }
	server {
		listen ADDRESS reuseport;
		location / {
			auth_request /check;
			proxy_set_header Connection "";
			proxy_set_header Authorization "";
			proxy_pass http://tool;
		}
		location = /check {
			internal;
			proxy_pass http://node/oauth2/check?scope=%s;
			proxy_pass_request_body off;
			proxy_set_header Connection "";
			proxy_set_header X-Deputy-Credential %q;
		}
	}
}`

// nginxPath returns "" if nginx is not installed. Debian puts it outside an ordinary user's PATH.
func nginxPath() string {
	for _, name := range []string{"nginx", "/usr/sbin/nginx"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	return ""
}

func (s *proxySpec) startNginx(ctx context.Context, tasks *errgroup.Group) (nodeAddress, error) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nodeAddress{}, err
	}
	address := free.Addr().String()
	config := strings.Replace(s.Config, "ADDRESS", address, 1)
	if err := cmp.Or(free.Close(), os.WriteFile(filepath.Join(s.Dir, "nginx.conf"), []byte(config), 0o600)); err != nil {
		return nodeAddress{}, err
	}
	nginx := exec.CommandContext(ctx, nginxPath(), "-e", "stderr", "-p", s.Dir, "-c", "nginx.conf")
	nginx.Stderr = os.Stderr
	nginx.Cancel = func() error { return nginx.Process.Signal(syscall.SIGTERM) } // SIGKILL would leave the workers running
	tasks.Go(func() error {
		if err := nginx.Run(); err != nil && ctx.Err() == nil {
			return fmt.Errorf("running nginx: %w", err)
		}
		return nil
	})
	starting, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	return nodeAddress{Public: "http://" + address}, await(starting, "nginx", func(context.Context) bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
}
