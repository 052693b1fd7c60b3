package join

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/peer"
)

// Sponsor is a member's side of joining: it issues invitations and admits the nodes that bring
// them back, and it rotates the authority. It is safe for concurrent use.
type Sponsor struct {
	member *Member
	meta   *host.Meta

	adopting sync.Mutex // serializes adopt, so that no step undoes a later one
}

// Sponsor starts to answer joining nodes. Connect must have succeeded.
func (m *Member) Sponsor(metadata *host.Meta) *Sponsor {
	s := &Sponsor{member: m, meta: metadata}
	m.network.HandleJoin(s.serve)
	m.network.Handle(methodAdopt, s.serveAdopt)
	if m.seeder != nil {
		m.seeder.sponsor.Store(s)
	}
	return s
}

// Invite returns an invitation with which one node can join through this one, within
// meta.InvitationLifetime.
func (s *Sponsor) Invite(ctx context.Context) (string, error) {
	m := s.member
	if level := s.meta.Image().Feature(meta.FeatureVersion); level < meta.ClusterLevel {
		return "", meta.Errorf(kerr.UnsupportedVersion, `the data is at feature level %d, which has no clusters: run "millrace cluster finalize %d" first, after which older versions of millrace cannot open it`, level, meta.ClusterLevel)
	}
	if s.meta.Image().Node(m.identity.NodeID) == nil {
		if err := s.found(ctx); err != nil {
			return "", err
		}
	}
	i := invitation{cluster: m.identity.ClusterID, address: m.address}
	rand.Read(i.secret[:]) // never fails
	if m.opts.External == nil {
		i.authority = m.issued.Load().Issuer() // during a rotation the metadata may be a step ahead
	}
	if _, err := host.Ask[any](ctx, s.meta, meta.CreateInvitation{Hash: i.secret.hash(), TimeMs: m.opts.Now().UnixMilli()}); err != nil {
		return "", err
	}
	return i.encode(), nil
}

// found makes a lone node the first member. Each step can be repeated, and the last one marks
// the end.
func (s *Sponsor) found(ctx context.Context) error {
	m, id := s.member, s.member.identity
	if m.opts.External == nil {
		if err := vfs.MakePrivate(m.opts.FS, m.opts.MetadataDir); err != nil { // older versions let the group in
			return meta.Errorf(kerr.InvalidRequest, "other users could read the cluster's key (%v): run chmod 700 on that directory", err)
		}
		a, err := peer.NewAuthority(peer.NewKey())
		if err != nil {
			return fmt.Errorf("create the cluster's authority: %w", err)
		}
		if err := s.meta.Propose(ctx, &meta.Authority{Certificate: a.Certificate, Key: a.Key}); err != nil {
			return err
		}
	}
	chain, err := s.issue(s.meta.Image(), id.NodeID, m.state.Load().Key.Public())
	if err != nil {
		return err
	}
	if err := m.update(func(s *state) {
		s.Cluster = id.ClusterID
		s.NodeID = id.NodeID
		s.Chain = chain
	}); err != nil {
		return err
	}
	return s.meta.Propose(ctx, &meta.Node{NodeID: id.NodeID, Directory: id.DirectoryID, Address: m.address})
}

func (s *Sponsor) serve(ctx context.Context, body []byte) []byte {
	var req request
	resp := response{Error: "malformed request: install the version of millrace that the other nodes run"}
	if json.Unmarshal(body, &req) == nil && len(req.Key) == ed25519.PublicKeySize {
		var err error
		if resp, err = s.admit(ctx, req); err != nil {
			rejection, decided := errors.AsType[*meta.Error](err)
			resp = response{Error: err.Error(), Retriable: !decided || rejection.Code.Retriable}
		}
	}
	body, _ = json.Marshal(resp) // plain data
	return body
}

func (s *Sponsor) admit(ctx context.Context, req request) (response, error) {
	now := s.member.opts.Now()
	admit := meta.AdmitNode{
		Hash: req.Secret.hash(), TimeMs: now.UnixMilli(),
		Directory: directoryOf(req.Key), Address: req.Address, NodeID: req.NodeID, Features: req.Features,
	}
	// This comes first, so that nobody without an invitation can make this node dial an address.
	if _, err := admit.Check(s.meta.Image()); err != nil {
		return response{}, err
	}
	if a := s.meta.Image().Authority(); a != nil && a.Step() > 0 && !req.Rotates {
		return response{}, meta.Errorf(kerr.UnsupportedVersion, "the cluster's authority was rotated, which this program cannot follow: install the version that the other nodes run")
	}
	if offset := req.Time.Sub(now).Abs(); offset > peer.MaxClockOffset {
		return response{}, meta.Errorf(kerr.InvalidRequest, "this machine's clock differs from that of node %d by %v: synchronize both with NTP", s.member.identity.NodeID, offset.Round(time.Second))
	}
	if err := s.checkAddress(ctx, req); err != nil || req.DryRun {
		return response{}, err
	}
	id, err := host.Ask[int32](ctx, s.meta, admit)
	if err != nil {
		return response{}, err
	}
	s.member.opts.Logger.Info("a node has joined the cluster", "other", id, "address", req.Address)
	// No rotation takes another step before the new member has started.
	im, resp := s.meta.Image(), response{NodeID: id, Members: map[int32]string{}}
	if a := im.Authority(); a != nil {
		resp.AlsoTrusted = a.AlsoTrusted()
	}
	for n := range im.Nodes() {
		resp.Members[n.NodeID] = n.Address
	}
	resp.Chain, err = s.issue(im, id, req.Key)
	return resp, err
}

// checkAddress checks that the cluster can reach the new node. A member's address passes if the
// new node answers there, as it does on a machine that has lost its disk.
func (s *Sponsor) checkAddress(ctx context.Context, req request) error {
	err := peer.CallBack(ctx, req.Address, req.Key)
	if err == nil {
		return nil
	}
	for n := range s.meta.Image().Nodes() {
		if n.Address == req.Address && n.Directory != directoryOf(req.Key) {
			return meta.Errorf(kerr.InvalidRequest, "%s is already the address of node %d: %s", req.Address, n.NodeID, addressAdvice)
		}
	}
	if errors.Is(err, peer.ErrNotNode) {
		err = errors.New("something else answers there")
	}
	code := kerr.InvalidRequest
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		code = kerr.NetworkException // retriable: a new machine's name may take a moment to appear
	}
	return meta.Errorf(code, "node %d cannot reach this node at %s (%v): %s", s.member.identity.NodeID, req.Address, err, addressAdvice)
}

// issue returns a node's certificate chain, or nil if the operator supplies the certificates.
func (s *Sponsor) issue(im *meta.Image, node int32, key ed25519.PublicKey) ([]byte, error) {
	if s.member.opts.External != nil {
		return nil, nil
	}
	return authorityOf(im).Issue(node, key)
}

// authorityOf returns the cluster's authority, which exists once a node has a certificate from it.
func authorityOf(im *meta.Image) (a peer.Authority) {
	if r := im.Authority(); r != nil {
		a = peer.Authority{Certificate: r.Certificate, Key: r.Key}
	}
	return a
}
