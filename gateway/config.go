package gateway

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/gateway/mcp"
	"github.com/deputy-id/deputy/gateway/upstream"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/ops"
	"github.com/deputy-id/deputy/internal/textfile"
)

// Values of RouteConfig.Kind and RouteConfig.Mode.
const (
	KindHTTP = "http"
	KindMCP  = "mcp"

	ModeEnforce    = "enforce"
	ModeReportOnly = "report-only"
)

const maxConfigBytes = 4 << 20

// Config is the content of gateway.yaml. docs/gateway.md explains each key.
type Config struct {
	Name           string         `yaml:"name"`
	Listen         string         `yaml:"listen"`
	URL            string         `yaml:"url"`
	TLSCert        string         `yaml:"tls_cert"`
	TLSKey         string         `yaml:"tls_key"`
	TrustedProxies []netip.Prefix `yaml:"trusted_proxies"`
	AllowedOrigins []string       `yaml:"allowed_origins"`

	Ops      OpsConfig      `yaml:"ops"`
	Cluster  ClusterConfig  `yaml:"cluster"`
	Spool    SpoolConfig    `yaml:"spool"`
	Limits   LimitsConfig   `yaml:"limits"`
	Timeouts TimeoutsConfig `yaml:"timeouts"`
	Log      ops.LogConfig  `yaml:"log"`
	Routes   []RouteConfig  `yaml:"routes"`
}

// OpsConfig is the listener for metrics, health checks and profiles.
type OpsConfig struct {
	Listen string `yaml:"listen"`
}

// ClusterConfig names the nodes, and the API token with role gateway.
type ClusterConfig struct {
	Addresses []string `yaml:"addresses"`
	TokenFile string   `yaml:"token_file"`
	CAFile    string   `yaml:"ca_file"`
}

// SpoolConfig is the folder for records that no node has yet.
type SpoolConfig struct {
	Dir    string `yaml:"dir"`
	MaxMiB int64  `yaml:"max_mib"`
}

// LimitsConfig bounds the gateway's memory.
type LimitsConfig struct {
	Connections        int64 `yaml:"connections"`
	OpenCalls          int64 `yaml:"open_calls"`
	OpenCallsPerCaller int64 `yaml:"open_calls_per_caller"`
	BodyKiB            int64 `yaml:"body_kib"`
	BufferMiB          int64 `yaml:"buffer_mib"`
}

// TimeoutsConfig bounds each phase of a call.
type TimeoutsConfig struct {
	Connect    time.Duration `yaml:"connect"`
	Request    time.Duration `yaml:"request"`
	Idle       time.Duration `yaml:"idle"`
	LeaseGrace time.Duration `yaml:"lease_grace"`
	Shutdown   time.Duration `yaml:"shutdown"`
}

// RouteConfig puts one application behind a path.
type RouteConfig struct {
	Path          string        `yaml:"path"`
	Kind          string        `yaml:"kind"`
	Upstream      string        `yaml:"upstream"`
	Application   string        `yaml:"application"`
	Mode          string        `yaml:"mode,omitempty"`
	SecretHeader  *SecretConfig `yaml:"secret_header,omitempty"`
	CAFile        string        `yaml:"ca_file,omitempty"`
	InitialScopes []string      `yaml:"initial_scopes,omitempty"`

	Operations map[string]OperationConfig `yaml:"operations,omitempty"` // of kind http, by "METHOD /path/{id}"
	Tools      map[string]string          `yaml:"tools,omitempty"`      // of kind mcp: scopes by name or pattern
	Prompts    map[string]string          `yaml:"prompts,omitempty"`
	Resources  map[string]string          `yaml:"resources,omitempty"`
}

// SecretConfig is a header that the gateway adds to each request to the tool.
type SecretConfig struct {
	Name   string `yaml:"name"`
	File   string `yaml:"file"`
	Prefix string `yaml:"prefix"`
}

// OperationConfig is the scope of an HTTP operation, and optionally its name in policies and records.
type OperationConfig struct {
	Scope string `yaml:"scope"`
	Tool  string `yaml:"tool"`
}

// UnmarshalYAML accepts a bare scope too. This form of the method keeps the check for unknown keys.
func (o *OperationConfig) UnmarshalYAML(decode func(any) error) error {
	if decode(&o.Scope) == nil {
		return nil
	}
	type fields OperationConfig
	return decode((*fields)(o))
}

func (r *RouteConfig) prefix() string { return strings.TrimSuffix(r.Path, "/") }

func (r *RouteConfig) rules() mcp.Rules {
	return mcp.Rules{Tools: r.Tools, Prompts: r.Prompts, Resources: r.Resources}
}

func (r *RouteConfig) scopes() []string {
	scopes := r.rules().Scopes()
	for _, operation := range r.Operations {
		scopes = append(scopes, operation.Scope)
	}
	slices.Sort(scopes)
	return slices.Compact(scopes)
}

// Applications lists the applications of all routes.
func (c *Config) Applications() (names []string) {
	for _, route := range c.Routes {
		names = append(names, route.Application)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// DefaultConfig returns the values of absent keys.
func DefaultConfig() Config {
	return Config{
		Name: DefaultName(), Listen: "127.0.0.1:8441", Ops: OpsConfig{Listen: "127.0.0.1:8451"},
		Cluster: ClusterConfig{Addresses: []string{"http://127.0.0.1:8401"}, TokenFile: "gateway.token"},
		Spool:   SpoolConfig{Dir: "spool", MaxMiB: guard.DefaultSpoolBytes >> 20},
		Limits: LimitsConfig{
			Connections: 2 * guard.DefaultCalls, OpenCalls: guard.DefaultCalls, OpenCallsPerCaller: guard.DefaultCallsPerCaller,
			BodyKiB: wire.MaxCallArguments >> 10, BufferMiB: guard.DefaultBufferBytes >> 20,
		},
		Timeouts: TimeoutsConfig{
			Connect: upstream.DefaultConnectTimeout, Request: 30 * time.Second, Idle: upstream.DefaultIdleTimeout,
			LeaseGrace: 30 * time.Second, Shutdown: 30 * time.Second,
		},
		Log: ops.LogConfig{Format: "text"},
	}
}

// DefaultName returns the machine's short name, if that is a valid name.
func DefaultName() string {
	host, _ := os.Hostname()
	if host, _, _ = strings.Cut(strings.ToLower(host), "."); identity.ValidName(host) == nil {
		return host
	}
	return "gateway"
}

// LoadConfig reads and validates a file. Its relative paths start at the working directory.
func LoadConfig(path string) (Config, error) {
	text, err := textfile.Read(path, maxConfigBytes)
	if err != nil {
		return Config{}, fmt.Errorf("reading the configuration: %w", err)
	}
	c, err := ParseConfig(text)
	if err != nil {
		return Config{}, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// ParseConfig reads YAML over the defaults, and validates the result.
func ParseConfig(text []byte) (Config, error) {
	c := DefaultConfig()
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(&c); err != nil && err != io.EOF {
		return Config{}, fmt.Errorf("%w; docs/gateway.md lists the keys", err)
	}
	var more any
	if err := decoder.Decode(&more); more != nil || err != nil && err != io.EOF {
		return Config{}, errors.New("the file has a second YAML document; remove the line with ---")
	}
	return c, c.Validate()
}
