package node

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/receipt"
	"github.com/deputy-id/deputy/test/virtualtime"
)

func TestOnlyTheLeaderForgetsSilentGatewaysAndItRetries(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), receipt.MaxSilence)
		defer cancel()
		silent := slices.Repeat([]string{"g"}, fsm.MaxBatch+1)
		round, batchesByRound := 0, map[int][]int{}
		require.NoError(t, gatewaySweeper{
			leads:     func() bool { round++; return round > 1 },
			abandoned: func(context.Context) []string { return silent },
			commit: func(_ context.Context, _ string, body fsm.Body) (fsm.Result, error) {
				bodies := body.(fsm.Batch).Bodies
				require.Equal(t, fsm.ForgetGateway{Instance: "g"}, bodies[0])
				batchesByRound[round] = append(batchesByRound[round], len(bodies))
				if round == 2 {
					return fsm.Result{}, errors.New("no quorum")
				}
				silent = silent[len(bodies):]
				return fsm.Result{}, nil
			},
			logger: slog.New(slog.DiscardHandler),
		}.run(ctx))
		require.Equal(t, map[int][]int{2: {fsm.MaxBatch}, 3: {fsm.MaxBatch, 1}}, batchesByRound)
	})
}
