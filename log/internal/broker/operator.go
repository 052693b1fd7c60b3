package broker

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
)

// Operator serves the requests of package clusterapi that need more of a node than its broker.
type Operator interface {
	// Status describes the cluster, also without a controller.
	Status(context.Context) clusterapi.Status
	// Invite returns an invitation for one node.
	Invite(context.Context) (string, error)
	// RotateAuthority replaces the nodes' certificate authority, and returns the new one's fingerprint.
	RotateAuthority(context.Context) (string, error)
	// ClaimTier makes the cluster the owner of its tier.
	ClaimTier(ctx context.Context, req clusterapi.ClaimRequest, dryRun bool) (clusterapi.Claim, error)
}

// tagged returns the message in a request's tagged fields, or nil. The key's spec must set
// readsTags.
func tagged[M clusterapi.Message](tags *kmsg.Tags) (*M, error) {
	m, err := clusterapi.Get[M](tags)
	if err != nil {
		return nil, meta.Errorf(kerr.InvalidRequest, "%v", err)
	}
	return m, nil
}

// addStatus adds the cluster's status to resp if req asks for it.
func addStatus(ctx context.Context, c *call, req *kmsg.DescribeClusterRequest, resp *kmsg.DescribeClusterResponse) error {
	if asked, err := tagged[clusterapi.StatusRequest](&req.UnknownTags); asked == nil {
		return err
	}
	if !c.allowedOnCluster(acl.Describe) {
		return meta.Errorf(kerr.ClusterAuthorizationFailed, "the cluster's status needs DESCRIBE on the cluster")
	}
	var s clusterapi.Status
	c.uncharged(func() { s = c.opts.Operator.Status(ctx) })
	for b := range c.image().Brokers() {
		_, listens := c.endpoint(b)
		if n := s.Node(b.NodeID); !listens && n != nil && n.State == clusterapi.Up {
			n.Faults = append(n.Faults, fmt.Sprintf("it has no listener named %s, so clients of that listener cannot reach its partitions", c.Caller.Listener))
		}
	}
	visible := func(topic string) bool { return c.allowedSilently(acl.Describe, acl.Topic, topic) }
	for i := range s.Nodes {
		s.Nodes[i].Tier.Restrict(visible)
		s.Nodes[i].Filling = s.Nodes[i].Filling.Restricted(visible)
	}
	if s.Backup != nil {
		s.Backup.Restrict(visible)
	}
	clusterapi.Put(&resp.UnknownTags, s)
	return nil
}

// addInvitation adds an invitation to resp if req asks for one. The caller has authorized req.
func addInvitation(ctx context.Context, c *call, req *kmsg.UpdateFeaturesRequest, resp *kmsg.UpdateFeaturesResponse) error {
	if asked, err := tagged[clusterapi.InviteRequest](&req.UnknownTags); asked == nil || req.ValidateOnly {
		return err
	}
	text, err := c.opts.Operator.Invite(ctx)
	if err != nil {
		return err
	}
	c.opts.Logger.Info("created an invitation for one node", "principal", c.Caller.Principal, "client", c.Caller.Host)
	clusterapi.Put(&resp.UnknownTags, clusterapi.Invitation{Text: text})
	return nil
}

// rotateAuthority rotates the authority if req asks for that. The caller has authorized req.
func rotateAuthority(ctx context.Context, c *call, req *kmsg.UpdateFeaturesRequest, resp *kmsg.UpdateFeaturesResponse) error {
	asked, err := tagged[clusterapi.RotateRequest](&req.UnknownTags)
	if asked == nil || req.ValidateOnly {
		return err
	}
	var done clusterapi.Rotation
	c.uncharged(func() { done.Fingerprint, err = c.opts.Operator.RotateAuthority(ctx) })
	if err != nil {
		return err
	}
	c.opts.Logger.Info("rotated the cluster's authority", "fingerprint", done.Fingerprint, "principal", c.Caller.Principal, "client", c.Caller.Host)
	clusterapi.Put(&resp.UnknownTags, done)
	return nil
}

// claimTier claims the tier if req asks for that. The caller has authorized req.
func claimTier(ctx context.Context, c *call, req *kmsg.UpdateFeaturesRequest, resp *kmsg.UpdateFeaturesResponse) error {
	asked, err := tagged[clusterapi.ClaimRequest](&req.UnknownTags)
	if asked == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, clusterapi.ClaimTimeout)
	defer cancel()
	var claim clusterapi.Claim
	c.uncharged(func() { claim, err = c.opts.Operator.ClaimTier(ctx, *asked, req.ValidateOnly) })
	if err != nil {
		return err
	}
	if !req.ValidateOnly {
		c.opts.Logger.Info("claimed the tier", "adopt", asked.Adopt, "principal", c.Caller.Principal, "client", c.Caller.Host)
	}
	found := len(claim.Findings)
	claim.Findings = slices.DeleteFunc(claim.Findings, func(f clusterapi.PartitionFault) bool { return !c.allowedSilently(acl.Describe, acl.Topic, f.Topic) })
	claim.Unlisted = found - len(claim.Findings)
	clusterapi.Put(&resp.UnknownTags, claim)
	return nil
}
