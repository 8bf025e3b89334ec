package bench

import (
	"cmp"
	"time"

	"github.com/deputy-id/deputy/bench/load"
)

// DriveOptions configure Drive.
type DriveOptions struct {
	Host
	Workload string

	// The load goes to running nodes, to one server in memory, or to own nodes with data folders.
	Remote
	Self     bool
	Pin      bool // with Self: the server and the generator get separate CPUs
	OwnNodes int
	TLS      bool   // own nodes serve TLS
	Folder   string // for own nodes' data; "" is the system's temporary folder

	// The load is closed, or open at a rate or along a ramp.
	Closed      bool
	Rate        float64     // per second
	Ramp        *load.Shape // replaces Rate and Duration
	Duration    time.Duration
	WarmUp      time.Duration // shown, but not counted
	Connections int
	Backlog     int
	LateAfter   time.Duration
	Timeout     time.Duration
	MaxLag      time.Duration // the run is invalid if p99 of the generator's own delay is higher

	SLO    *load.SLO
	Search bool          // find the highest rate that meets the SLO, starting at Rate
	Step   time.Duration // of the search

	// Options of single workloads; zero is the default.
	Tokens      int // distinct tokens
	Batch       int
	Zipf        float64
	PerMint     int  // introspections per mint
	RevokeEvery int  // mints per revocation
	Fenced      bool // revocations wait for the fence
	FaultAfter  time.Duration
	Stall       time.Duration // one own node stops for so long

	maxSteps   int    // of the search; tests take fewer
	beforeLoad func() // lets tests act after the preparation
}

// Defaults of DriveOptions.
const (
	DefaultRate            = 1000
	DefaultOpenConnections = 128
	DefaultMaxLag          = 2 * time.Millisecond
	DefaultStep            = 5 * time.Second
	DefaultDriveWarmUp     = 2 * time.Second
	DefaultZipfTokens      = 20_000
	DefaultZipf            = 1.1
	DefaultBatchSize       = 20
	DefaultPerMint         = 20
	DefaultRevokeEvery     = 50

	maxBatch = 100 // the API's limit
)

func (o *DriveOptions) setDefaults() {
	if o.Closed {
		o.Connections = cmp.Or(o.Connections, DefaultConcurrency)
	}
	o.Rate = cmp.Or(o.Rate, DefaultRate)
	o.Duration = cmp.Or(o.Duration, DefaultDuration)
	o.Step = cmp.Or(o.Step, DefaultStep)
	o.LateAfter = cmp.Or(o.LateAfter, load.DefaultLateAfter)
	o.MaxLag = cmp.Or(o.MaxLag, DefaultMaxLag)
	o.Zipf = cmp.Or(o.Zipf, DefaultZipf)
}

func (o *DriveOptions) validate(w *DriveWorkload) error {
	own := o.Self || o.OwnNodes != 0
	return cmp.Or(
		refuse(own == (o.Client != nil) || o.Self && o.OwnNodes != 0, "give exactly one of --nodes, --self and --cluster"),
		refuse(!own && o.Token == "", "an API token with role admin is missing"),
		within("--cluster", o.OwnNodes, 0, MaxOwnNodes),
		refuse(o.OwnNodes < w.ownNodes, w.Name+" kills or removes nodes, so it needs its own cluster: use --cluster 3"),
		refuse(o.TLS && o.OwnNodes == 0, "--tls needs --cluster"),
		within("--stall", o.Stall, 0, time.Minute),
		refuse(o.Stall > 0 && !own, "--stall needs --self or --cluster"),
		refuse(o.Stall > 0 && w.fault != nil, w.Name+" has its own faults; use --stall with another workload"),

		refuse(o.Closed && (o.Ramp != nil || o.Search), "a closed load has no rate; leave out --ramp and --find-rate"),
		refuse(o.Closed && w.once, w.Name+" mints its tokens in advance, so it needs --rate instead of --closed"),
		refuse(o.Search && o.SLO == nil, "--find-rate needs --slo, such as p99<2ms,errors<0.01%"),
		refuse(o.Search && (o.Ramp != nil || o.Stall > 0), "--find-rate does not work with --ramp or --stall"),
		refuse(o.Search && (w.once || w.fault != nil), "--find-rate does not work with "+w.Name),
		refuse(o.Search && (o.Step < time.Second || o.Step > time.Minute), "--step must be between 1s and 1m"),
		refuse(min(o.FaultAfter, o.MaxLag, o.LateAfter) < 0, "--fault-after, --max-lag and --late-after cannot be negative"),
		within("--warm-up", o.WarmUp, 0, maxRun-minRound),
		within("the duration", o.shape().Length, minRound, maxRun-o.WarmUp),
		o.shape().Validate(),
		boundOption("--concurrency", &o.Connections, DefaultOpenConnections, 1, load.MaxConnections),
		within("--timeout", o.Timeout, 0, load.MaxLatency),
		within("--backlog", o.Backlog, 0, load.MaxBacklog),

		within("--tokens", o.Tokens, 0, MaxPool),
		boundOption("--batch", &o.Batch, DefaultBatchSize, 1, maxBatch),
		refuse(!(o.Zipf > 1 && o.Zipf <= 10), "--zipf must be above 1 and at most 10"),
		refuse(o.PerMint < 0 || o.RevokeEvery < 0, "--introspections and --revoke-every cannot be negative"),
	)
}

// shape describes the measured time. A closed load uses only its length.
func (o *DriveOptions) shape() load.Shape {
	if o.Ramp != nil {
		return *o.Ramp
	}
	return load.Constant(o.Rate, o.Duration)
}

func (o *DriveOptions) warmUpShape() load.Shape { return load.Constant(o.shape().From, o.WarmUp) }

// offers bounds the requests of an open load, including its warm-up.
func (o *DriveOptions) offers() int { return int(o.shape().Offers()+o.warmUpShape().Offers()) + 2 }
