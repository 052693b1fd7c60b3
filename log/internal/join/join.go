package join

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/peer"
	"github.com/millrace/millrace/log/internal/storage"
)

const (
	// defaultRetryFor outlasts an election or a restart of the inviting node.
	defaultRetryFor = 15 * time.Second
	retryPause      = 250 * time.Millisecond
)

var errNeedsExternal = errors.New("the cluster uses your own node certificates: add --node-tls-cert, --node-tls-key and --node-tls-ca")

// request is what a new node sends to the node that invited it.
type request struct {
	Secret   secret              `json:"secret"`
	Key      ed25519.PublicKey   `json:"key"`
	Address  string              `json:"address"`
	NodeID   int32               `json:"node,omitempty"`
	Features []meta.FeatureRange `json:"features"`
	Time     time.Time           `json:"time"`
	DryRun   bool                `json:"dry_run,omitempty"`
	// Rotates is false for a program that takes the cluster's first authority for its only one.
	Rotates bool `json:"rotates,omitempty"`
}

// response answers a request. That of a successful dry run is empty.
type response struct {
	Error       string           `json:"error,omitempty"`
	Retriable   bool             `json:"retriable,omitempty"`
	NodeID      int32            `json:"node,omitempty"`
	Chain       []byte           `json:"chain,omitempty"`
	Members     map[int32]string `json:"members,omitempty"`
	AlsoTrusted []byte           `json:"also_trusted,omitempty"`

	untrusted bool // the inviting node has another authority than the invitation
}

// refusal is the error of a join that the cluster has turned down or not answered.
type refusal struct {
	error
	elsewhere bool // another invitation may succeed
}

// join joins with Options.Invitation.
func (m *Member) join(ctx context.Context) error {
	i, err := m.checkInvitation(m.opts.Invitation)
	if err != nil {
		return err
	}
	if err := m.bind(); err != nil {
		return err
	}
	stop, err := peer.AnswerCallBacks(m.listener, m.state.Load().Key, nil)
	if err != nil {
		return err
	}
	defer stop()
	return m.redeem(ctx, i)
}

// redeem uses an invitation, in the steps listed at Member. The listener must answer call backs.
func (m *Member) redeem(ctx context.Context, i invitation) error {
	key := m.state.Load().Key
	req := request{Secret: i.secret, Key: key.Public(), Address: m.address, NodeID: m.opts.NodeID, Features: meta.SupportedFeatures(), DryRun: true, Rotates: true}
	if _, err := m.ask(ctx, i, req); err != nil {
		return err
	}

	lock, err := storage.LockEmpty(m.opts.FS, m.opts.DataDir, Dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if s, err := readState(m.opts.FS, m.opts.DataDir); err != nil || s.Joined && s.Key != key {
		return cmp.Or(err, fmt.Errorf("another process is joining with %s: give each node its own data directory", m.opts.DataDir))
	}
	if err := m.update(func(s *state) { s.Joined = true }); err != nil {
		return err
	}
	req.DryRun = false
	resp, err := m.ask(ctx, i, req)
	if err != nil {
		return err
	}
	if err := m.update(func(s *state) {
		s.Cluster = i.cluster
		s.NodeID = resp.NodeID
		s.Chain = resp.Chain
		s.AlsoTrusted = resp.AlsoTrusted
		s.Seeds = resp.Members
	}); err != nil {
		return err
	}
	m.opts.Logger.Info("joined the cluster", "cluster", i.cluster.String(), "node", resp.NodeID, "nodes", len(resp.Members))
	if len(resp.Members) == 2 && len(m.opts.Seeds) <= 2 {
		m.opts.Logger.Warn("two nodes keep a second copy but are not highly available, since writes can stop when either fails: add a third node")
	}
	return nil
}

// checkInvitation parses an invitation and checks that the options suit it.
func (m *Member) checkInvitation(text string) (invitation, error) {
	i, err := parseInvitation(text)
	switch external := i.authority == (peer.Fingerprint{}); {
	case err != nil:
	case m.opts.Listen == "":
		err = errors.New("a joining node needs an address at which the other nodes reach it: add --node-listen HOST:PORT")
	case external && m.opts.External == nil:
		err = errNeedsExternal
	case !external && m.opts.External != nil:
		err = errors.New("the cluster issues its node certificates itself: leave out the --node-tls flags")
	}
	return i, err
}

// ask sends a request until the cluster decides it or Options.RetryFor has passed.
func (m *Member) ask(ctx context.Context, i invitation, req request) (response, error) {
	deadline := time.Now().Add(cmp.Or(m.opts.RetryFor, defaultRetryFor))
	for first := true; ; first = false {
		resp := m.send(ctx, i, req)
		if resp.Error == "" {
			return resp, nil
		}
		if ctx.Err() == nil {
			err := fmt.Errorf("join the cluster at %s: %s", i.address, resp.Error)
			if !resp.Retriable || time.Now().After(deadline) {
				return resp, refusal{err, resp.Retriable || resp.untrusted}
			}
			if first {
				m.opts.Logger.Info("cannot join the cluster yet; retrying", "address", i.address, "for", time.Until(deadline).Round(time.Second))
			}
			m.opts.Waiting(err.Error())
		}
		select {
		case <-ctx.Done():
			return resp, fmt.Errorf("join the cluster at %s: %w", i.address, ctx.Err())
		case <-time.After(retryPause):
		}
	}
}

// send sends a request once. It reports every failure in the response.
func (m *Member) send(ctx context.Context, i invitation, req request) (resp response) {
	var external *peer.Credentials
	if m.opts.External != nil {
		external = m.opts.External()
	}
	req.Time = m.opts.Now()
	body, err := json.Marshal(req)
	if err != nil {
		return response{Error: err.Error()}
	}
	switch body, err = peer.CallJoin(ctx, i.address, i.authority, external, body); {
	case errors.Is(err, peer.ErrUntrusted) && external == nil:
		return response{untrusted: true, Error: fmt.Sprintf(`%v, or get a new invitation with "millrace cluster invite"`, err)}
	case errors.Is(err, peer.ErrNotNode), errors.Is(err, peer.ErrUntrusted):
		return response{Error: err.Error()}
	case err != nil:
		return response{Retriable: true, Error: fmt.Sprintf("the inviting node does not answer (%v): check that it runs and that this machine can reach that address", err)}
	}
	if err := json.Unmarshal(body, &resp); err != nil {
		return response{Error: "malformed response: " + err.Error()}
	}
	return resp
}
