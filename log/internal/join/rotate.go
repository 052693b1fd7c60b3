package join

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/peer"
)

const (
	// methodAdopt takes a step of meta.Authority as a uvarint, and returns nothing once the node
	// has durably taken it.
	methodAdopt = "adopt-authority"
	// adoptTimeout is how long a member is asked before a rotation gives up.
	adoptTimeout = 5 * time.Second
)

// Rotate replaces the cluster's authority, and the key and certificate of every member, while the
// cluster runs. It returns the new authority's fingerprint.
//
// The steps are those of meta.RotationSteps, and all their state is in the metadata. So the cluster
// works wherever a rotation stops, and any node can continue it. Rotate then runs a further one: a
// disk that was copied in between has the key of the interrupted one.
func (s *Sponsor) Rotate(ctx context.Context) (peer.Fingerprint, error) {
	switch {
	case s.member.opts.External != nil:
		return peer.Fingerprint{}, meta.Errorf(kerr.InvalidRequest, `the nodes use your own certificates: see "Your own certificates" in docs/guide/security.md`)
	case s.meta.Image().Node(s.member.identity.NodeID) == nil:
		return peer.Fingerprint{}, meta.Errorf(kerr.InvalidRequest, "there is no authority to rotate: node %d has never invited another", s.member.identity.NodeID)
	}
	if err := s.meta.Barrier(ctx); err != nil {
		return peer.Fingerprint{}, err
	}
	began := s.meta.Image().Authority().Step()
	end := (began + 2*meta.RotationSteps - 1) / meta.RotationSteps * meta.RotationSteps
	for {
		im := s.meta.Image()
		nodes, err := s.confirm(ctx, im)
		if err == nil && im.Authority().Step() >= end {
			return authorityOf(im).Fingerprint(), nil
		}
		if err == nil {
			err = s.advance(ctx, im.Authority().Step(), nodes)
		}
		if err != nil {
			outcome := "The rotation is unfinished, and the cluster keeps working: run the command again"
			if step := s.meta.Image().Authority().Step(); step == began && step%meta.RotationSteps == 0 {
				outcome = "Nothing has changed yet"
			}
			return peer.Fingerprint{}, meta.Errorf(kerr.InvalidRequest, "%v. %s", err, outcome)
		}
	}
}

// advance commits the step after the one that nodes have taken.
func (s *Sponsor) advance(ctx context.Context, from uint64, nodes []int32) error {
	next, err := peer.NewAuthority(peer.NewKey())
	if err == nil {
		_, err = host.Ask[any](ctx, s.meta, meta.RotateAuthority{From: from, Nodes: nodes, Certificate: next.Certificate, Key: next.Key})
	}
	return err
}

// confirm returns the members of im once each has taken the step of its authority.
func (s *Sponsor) confirm(ctx context.Context, im *meta.Image) (nodes []int32, err error) {
	for n := range im.Nodes() {
		switch err := s.confirmOne(ctx, n.NodeID, im.Authority().Step()); {
		case errors.Is(err, peer.ErrNoHandler):
			return nil, fmt.Errorf("node %d is still starting, or its version of millrace cannot rotate the authority: upgrade every node first", n.NodeID)
		case err != nil:
			return nil, fmt.Errorf(`a rotation needs every node, or it would lock one out: start node %d, or remove it with "millrace cluster retire %[1]d --dead" (%w)`, n.NodeID, err)
		}
		nodes = append(nodes, n.NodeID)
	}
	return nodes, nil
}

// confirmOne keeps asking, because the last step closes the connection of the first call.
func (s *Sponsor) confirmOne(ctx context.Context, node int32, step uint64) (err error) {
	ctx, cancel := context.WithTimeout(ctx, adoptTimeout)
	defer cancel()
	request := binary.AppendUvarint(nil, step)
	if node == s.member.identity.NodeID {
		_, err = s.serveAdopt(ctx, node, request)
		return err
	}
	for {
		_, failure := s.member.network.Call(ctx, node, methodAdopt, request)
		if failure == nil || err == nil || ctx.Err() == nil { // the deadline says least
			err = failure
		}
		if err == nil || wait.For(ctx, retryPause) != nil {
			return err
		}
	}
}

func (s *Sponsor) serveAdopt(ctx context.Context, _ int32, request []byte) ([]byte, error) {
	if s.member.opts.External != nil {
		return nil, errors.New("it uses your own certificates")
	}
	step, _ := binary.Uvarint(request)
	changed, stop := s.meta.Watch()
	defer stop()
	for {
		if a := s.meta.Image().Authority(); a != nil && a.Step() >= step {
			return nil, s.adopt()
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// FollowAuthority takes the steps of rotations as they are committed, until ctx ends. So a node
// that was down takes the step that it has missed.
func (s *Sponsor) FollowAuthority(ctx context.Context) {
	changed, stop := s.meta.Watch()
	defer stop()
	for failing := false; ; {
		err := s.adopt()
		if err != nil && !failing {
			s.member.opts.Logger.Warn("cannot follow the rotation of the cluster's authority; trying again after the next change", "error", err)
		}
		failing = err != nil
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// adopt brings the node's certificate and trust in line with the metadata. A new certificate gets
// a new key: certificates are public, and old copies of the directory have the old key.
func (s *Sponsor) adopt() error {
	s.adopting.Lock()
	defer s.adopting.Unlock()
	m, im := s.member, s.meta.Image()
	have, a := m.state.Load(), im.Authority()
	if m.opts.External != nil || have.Chain == nil || a == nil {
		return nil
	}
	chain, key := have.Chain, have.CertificateKey
	if !bytes.HasSuffix(chain, a.Certificate) {
		var err error
		key = peer.NewKey()
		if chain, err = authorityOf(im).Issue(have.NodeID, key.Public()); err != nil {
			return err
		}
	} else if bytes.Equal(have.AlsoTrusted, a.AlsoTrusted()) {
		return nil
	}
	if err := m.update(func(s *state) {
		s.Chain = chain
		s.CertificateKey = key
		s.AlsoTrusted = a.AlsoTrusted()
	}); err != nil {
		return err
	}
	m.network.DisconnectUntrusted()
	m.opts.Logger.Info("took a step in the rotation of the cluster's authority", "step", (a.Step()+meta.RotationSteps-1)%meta.RotationSteps+1, "of", meta.RotationSteps)
	return nil
}
