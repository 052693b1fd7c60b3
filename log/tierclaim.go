package log

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/log/internal/meta"
)

// ClaimTier implements broker.Operator.
func (o operator) ClaimTier(ctx context.Context, req clusterapi.ClaimRequest, dryRun bool) (clusterapi.Claim, error) {
	plan, err := o.node.replicas.ClaimTier(ctx, req.Adopt, dryRun)
	if err != nil {
		return clusterapi.Claim{}, meta.Errorf(kerr.InvalidRequest, "cannot claim the tier: %v", err)
	}
	claim := clusterapi.Claim{Store: o.node.opts.Tier.String(), Marker: plan.Marker, WaitMs: plan.Wait.Milliseconds()}
	for _, f := range plan.Findings {
		claim.Findings = append(claim.Findings, clusterapi.PartitionFault{Topic: f.Topic, Text: f.Text})
	}
	return claim, nil
}

// lastClaim returns a number that rises with each claim of the tier.
func (n *Node) lastClaim() int64 {
	if r := n.meta.Image().Tier(); r != nil {
		return r.Claimed
	}
	return 0
}
