// Package clusterctl does the work behind the cluster commands: it sends their requests and
// measures the progress of reassignments. It parses no flags and prints nothing.
//
// It uses Kafka's requests wherever they exist, and package clusterapi for the rest.
package clusterctl

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// readTimeout is how long one broker may take to describe something. A node whose
	// peers do not answer needs about half of it.
	readTimeout = 8 * time.Second
	// changeTimeoutMs is how long the controller may take to confirm a change.
	changeTimeoutMs = 15_000
)

// ErrNoStatus is returned by Status for brokers that ignore the request for it.
var ErrNoStatus = errors.New("these brokers are not Millrace nodes that can form a cluster: upgrade them, or use Kafka's own tools for Kafka")

// Client administers one cluster. It is not safe for concurrent use.
//
// A Kafka client spreads requests over the brokers in the metadata. Without a controller that
// list includes the dead ones, just when an operator needs an answer. So a Client asks the
// brokers that the operator named, and stays with the first that answers and reaches a controller.
type Client struct {
	cluster client.Cluster
	brokers []kmsg.Requestor // the seeds, then any broker: a seed may be retiring
	current int              // index of the broker that answered last
}

// New returns a Client that uses conn.
func New(conn *client.Connection) *Client {
	return &Client{cluster: conn.Cluster(), brokers: append(conn.Seeds(), conn.Cluster())}
}

// Request sends a request that changes nothing to one broker after another, until one answers.
func (c *Client) Request(ctx context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
	for range c.brokers {
		attempt, cancel := context.WithTimeout(ctx, readTimeout)
		resp, err = c.brokers[c.current].Request(attempt, req)
		cancel()
		if err == nil || ctx.Err() != nil {
			return resp, err
		}
		c.current = (c.current + 1) % len(c.brokers)
	}
	return nil, fmt.Errorf("no broker answers: %w", err)
}

// Status returns the state of the cluster. It works without a controller, but a node that has
// none may merely be cut off, so the other seeds are asked first.
func (c *Client) Status(ctx context.Context) (*clusterapi.Status, error) {
	s, err := statusFrom(ctx, c)
	if err != nil || s.Controller >= 0 {
		return s, err
	}
	for i, seed := range c.brokers[:len(c.brokers)-1] {
		if i == c.current {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, readTimeout)
		other, err := statusFrom(attempt, seed)
		cancel()
		if err == nil && other.Controller >= 0 {
			c.current = i
			return other, nil
		}
	}
	return s, nil
}

func statusFrom(ctx context.Context, broker kmsg.Requestor) (*clusterapi.Status, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	clusterapi.Put(&req.UnknownTags, clusterapi.StatusRequest{})
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	if err := responseError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	status, err := clusterapi.Get[clusterapi.Status](&resp.UnknownTags)
	if err == nil && status == nil {
		err = ErrNoStatus
	}
	return status, err
}

// electionAttempts is how often Prepare asks for the status while an election is possible.
const electionAttempts = 10

// Prepare returns the status of a cluster that accepts changes. Call it before Invite, Retire,
// Reassign or Elect: they go to the node that answered here.
func (c *Client) Prepare(ctx context.Context) (*clusterapi.Status, error) {
	for attempt := 1; ; attempt++ {
		s, err := c.Status(ctx)
		if err != nil || s.Controller >= 0 {
			return s, err
		}
		if s.LacksMajority() || attempt == electionAttempts {
			return nil, errors.New(s.WhyNoController())
		}
		if wait.For(ctx, time.Second) != nil {
			return nil, ctx.Err()
		}
	}
}

// Invite returns an invitation for one node.
func (c *Client) Invite(ctx context.Context) (string, error) {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis = changeTimeoutMs
	clusterapi.Put(&req.UnknownTags, clusterapi.InviteRequest{})
	resp, err := req.RequestWith(ctx, c.brokers[c.current])
	if err != nil {
		return "", err
	}
	if err := responseError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return "", err
	}
	invitation, err := clusterapi.Get[clusterapi.Invitation](&resp.UnknownTags)
	if invitation == nil {
		return "", errors.Join(errors.New("the response has no invitation"), err)
	}
	return invitation.Text, nil
}

// RotateAuthority replaces the certificate authority of the nodes.
func (c *Client) RotateAuthority(ctx context.Context) (*clusterapi.Rotation, error) {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis = changeTimeoutMs
	clusterapi.Put(&req.UnknownTags, clusterapi.RotateRequest{})
	resp, err := req.RequestWith(ctx, c.brokers[c.current])
	if err != nil {
		return nil, fmt.Errorf("%w: the rotation may be unfinished, so run the command again", err)
	}
	if err := responseError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	done, err := clusterapi.Get[clusterapi.Rotation](&resp.UnknownTags)
	if done == nil && err == nil {
		err = errors.New("the node's version of millrace cannot rotate the authority: upgrade every node first")
	}
	return done, err
}

// ClaimTier makes the cluster the owner of its tier, or with validateOnly only compares the two.
func (c *Client) ClaimTier(ctx context.Context, how clusterapi.ClaimRequest, validateOnly bool) (*clusterapi.Claim, error) {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis = int32(clusterapi.ClaimTimeout.Milliseconds())
	req.ValidateOnly = validateOnly
	clusterapi.Put(&req.UnknownTags, how)
	resp, err := req.RequestWith(ctx, c.brokers[c.current])
	if err != nil {
		return nil, fmt.Errorf("%w: the claim may be unfinished, so run the command again", err)
	}
	if err := responseError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	claim, err := clusterapi.Get[clusterapi.Claim](&resp.UnknownTags)
	if claim == nil && err == nil {
		err = errors.New("the node's version of millrace cannot claim a tier: upgrade every node first")
	}
	return claim, err
}

// Retire starts or cancels the removal of a node.
func (c *Client) Retire(ctx context.Context, node int32, how clusterapi.RetireRequest) error {
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = node
	clusterapi.Put(&req.UnknownTags, how)
	resp, err := req.RequestWith(ctx, c.brokers[c.current])
	if err != nil {
		return err
	}
	return responseError(resp.ErrorCode, resp.ErrorMessage)
}

// Finalize raises a feature's level. Unlike kadm it keeps the broker's message, which names the
// supported levels or the node that lacks one.
func (c *Client) Finalize(ctx context.Context, feature string, level int16, validateOnly bool) error {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.ValidateOnly = validateOnly
	u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	u.Feature = feature
	u.MaxVersionLevel = level
	u.UpgradeType = 1
	req.FeatureUpdates = append(req.FeatureUpdates, u)
	resp, err := req.RequestWith(ctx, c.cluster)
	if err != nil {
		return err
	}
	errs := []error{responseError(resp.ErrorCode, resp.ErrorMessage)}
	for _, r := range resp.Results {
		errs = append(errs, responseError(r.ErrorCode, r.ErrorMessage))
	}
	return errors.Join(errs...)
}

// responseError returns the error of a response, or nil for code 0.
func responseError(code int16, message *string) error {
	if message == nil {
		return kerr.ErrorForCode(code)
	}
	return WithMessage(kerr.ErrorForCode(code), *message)
}

// WithMessage adds the broker's error message to err.
func WithMessage(err error, message string) error {
	if err == nil || message == "" {
		return err
	}
	if known, ok := errors.AsType[*kerr.Error](err); ok {
		return brokerError{known, message}
	}
	return fmt.Errorf("%w (%s)", err, message)
}

// brokerError is a Kafka error with the broker's message in place of the generic description. The
// code's name follows, because Kafka users search for it.
type brokerError struct {
	code    *kerr.Error
	message string
}

func (s brokerError) Error() string { return fmt.Sprintf("%s (%s)", s.message, s.code.Message) }

func (s brokerError) Unwrap() error { return s.code }
