package load

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAnSLOIsReadAsItIsWritten(t *testing.T) {
	slo, err := ParseSLO("p99<2ms, p999 <= 10ms,errors<0.01%,max<1s,rate>5k/s,late<0.5")
	require.NoError(t, err)
	require.Equal(t, []Objective{
		{Text: "p99<2ms", Measure: "p99", Percentile: 99, Limit: 2000},
		{Text: "p999 <= 10ms", Measure: "p999", Percentile: 99.9, OrEqual: true, Limit: 10_000},
		{Text: "errors<0.01%", Measure: MeasureErrors, Limit: 0.0001},
		{Text: "max<1s", Measure: MeasureMax, Limit: 1e6},
		{Text: "rate>5k/s", Measure: MeasureRate, Above: true, Limit: 5000},
		{Text: "late<0.5", Measure: MeasureLate, Limit: 0.5},
	}, slo.Objectives)
}

func TestWhatIsWrongWithAnSLOIsSaid(t *testing.T) {
	for text, want := range map[string]string{
		"":                 `has no < or >`,
		"p99":              `has no < or >`,
		"p99<2":            `not a duration`,
		"p99<-1ms":         `above 0`,
		"p100<2ms":         `no percentile`,
		"p99>2ms":          `only a rate`,
		"speed<2ms":        `measure "speed" is not known`,
		"errors<2":         `not a share`,
		"errors<NaN":       `not a share`,
		"rate<5":           `lower limit`,
		"p99<2ms,p99<3ms":  `limited twice`,
		"p99<2ms,,max<1ms": `has no < or >`,
	} {
		_, err := ParseSLO(text)
		require.ErrorContains(t, err, want, text)
		require.ErrorContains(t, err, `SLO "`+text+`"`)
	}
}

func TestFailedAndSkippedRequestsRankAsTheSlowest(t *testing.T) {
	tally := NewTally("")
	for range 88 {
		tally.Record(time.Millisecond, "")
	}
	for range 4 {
		tally.Record(5*time.Millisecond, "")
		tally.Record(time.Microsecond, "http 503")
		tally.Skip()
	}
	s := &Sample{Operations: []*Tally{tally}, Elapsed: 2 * time.Second, Timeout: time.Second}
	for text, want := range map[string]bool{
		"p88<2ms": true, "p89<2ms": false, "p92<6ms": true, "p93<1h": false, "max<1h": false, "mean<80ms": false, "mean<82ms": true,
		"errors<=8%": true, "errors<8%": false, "skipped<5%": true, "rate>45": true, "rate>46": false, "p50<2ms,p99<2ms": false,
	} {
		slo, err := ParseSLO(text)
		require.NoError(t, err)
		require.Equal(t, want, slo.Evaluate(s).Met, text)
	}
}
