package join

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/millrace/millrace/internal/storage/errno"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/peer"
)

const (
	// pollTimeout bounds the question to a seed, so that a silent one delays a join only briefly.
	pollTimeout = 5 * time.Second
	// quietWait is how long a wait is not worth a warning: nodes never start at the same instant.
	quietWait = 10 * time.Second
)

// seeder finds a node's cluster through the seeds, and answers nodes that do the same.
//
// A designated first node would be simpler, but with an empty disk it cannot tell its first start
// from a later one, and founds a second cluster. So every node follows the same rules:
//
//  1. An empty node joins if any seed has data, with an invitation that it gets from that seed.
//  2. It founds a cluster only if every seed answers that it is empty and has the same list, and
//     if it is itself the first of that list. A silent seed may be the one with the data.
//  3. A node with data but no membership continues only if all other seeds are empty.
//  4. Otherwise it waits and asks again.
type seeder struct {
	member    *Member
	addresses []string // sorted
	seed      *peer.Seed
	process   string // tells this node's answer from the others'
	hasData   atomic.Bool
	sponsor   atomic.Pointer[Sponsor] // nil until the node can invite

	// Owned by Open.
	invitation string // the last one received; a cluster stores only so many
	inviter    string // the process that issued it
	invitedAt  time.Time
	waits      waitLog
}

// seedRequest is what a node asks a seed.
type seedRequest struct {
	Invite bool `json:"invite,omitempty"`
}

// seedAnswer is a seed's state, and the invitation if one was requested.
type seedAnswer struct {
	Process string   `json:"process"`
	Seeds   []string `json:"seeds"`
	Empty   bool     `json:"empty,omitempty"`
	// Cluster is zero unless the seed is a member.
	Cluster    meta.ID `json:"cluster,omitzero"`
	Invitation string  `json:"invitation,omitempty"`
	Error      string  `json:"error,omitempty"`

	address string // at which it was asked
}

// postponed is a reason to ask the seeds again.
type postponed struct{ error }

func postponef(format string, args ...any) error { return postponed{fmt.Errorf(format, args...)} }

func newSeeder(m *Member, initialized bool) (s *seeder, err error) {
	s = &seeder{member: m, addresses: slices.Compact(slices.Sorted(slices.Values(m.opts.Seeds))), process: rand.Text(), waits: waitLog{opts: &m.opts}}
	s.hasData.Store(initialized)
	s.seed, err = peer.NewSeed(m.opts.Secret.Get, s.answer)
	return s, err
}

// bind opens the node listener. It waits for a name that does not resolve to this machine yet.
func (s *seeder) bind(ctx context.Context) error {
	return s.persist(ctx, func() error {
		err := s.member.bind()
		if _, unknown := errors.AsType[*net.DNSError](err); unknown || errno.Is(err, syscall.EADDRNOTAVAIL) {
			return postponed{err}
		}
		return err
	})
}

// find returns once a node that is no member has joined a cluster, or may be the first of one.
func (s *seeder) find(ctx context.Context) error {
	if err := s.bind(ctx); err != nil {
		return err
	}
	stop, err := peer.AnswerCallBacks(s.member.listener, s.member.state.Load().Key, s.seed)
	if err != nil {
		return err
	}
	defer stop()
	round := 0
	return s.persist(ctx, func() error {
		round++
		answers, silent := s.poll(ctx)
		if err := s.adoptAddress(answers, silent); err != nil {
			return err
		}
		occupied := slices.DeleteFunc(slices.Clone(answers), func(a seedAnswer) bool { return a.Empty || a.Process == s.process })
		switch {
		case len(occupied) > 0 && s.hasData.Load():
			return fmt.Errorf("the seed %s has data of its own, and %w of its cluster (%s): start on the member's current directory or on an empty one, or leave out --seeds for a separate cluster",
				occupied[0].address, ErrNotMember, s.member.opts.DataDir)
		case len(occupied) > 0:
			return s.join(ctx, occupied, round)
		case silent != nil:
			return postponef("a new cluster forms once all %d seeds have answered: %w", len(s.addresses), silent)
		}
		return s.found(answers)
	})
}

// persist repeats step while it is postponed.
func (s *seeder) persist(ctx context.Context, step func() error) error {
	for {
		err := step()
		if _, again := err.(postponed); !again {
			return err
		}
		if ctx.Err() == nil {
			s.waits.note(err.Error())
		}
		if stopped := wait.For(ctx, retryPause); stopped != nil {
			return fmt.Errorf("%v: %w", err, stopped)
		}
	}
}

// poll asks all seeds. It returns their answers in the order of the list, and the first failure.
func (s *seeder) poll(ctx context.Context) (answers []seedAnswer, silent error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	all, errs := make([]seedAnswer, len(s.addresses)), make([]error, len(s.addresses))
	var asking sync.WaitGroup
	for i, address := range s.addresses {
		asking.Go(func() { all[i], errs[i] = s.ask(ctx, address, seedRequest{}) })
	}
	asking.Wait()
	for i, err := range errs {
		if err == nil {
			answers = append(answers, all[i])
		} else if silent == nil {
			silent = err
		}
	}
	return answers, silent
}

func (s *seeder) ask(ctx context.Context, address string, req seedRequest) (a seedAnswer, err error) {
	body, _ := json.Marshal(req) // plain data
	if body, err = s.seed.Ask(ctx, address, body); err == nil {
		err = json.Unmarshal(body, &a)
	}
	switch {
	case errors.Is(err, peer.ErrNotNode):
		return a, fmt.Errorf("seed %s: no node with --seeds answers there: check its flags, and that the address is that of --node-listen", address)
	case err != nil:
		return a, fmt.Errorf("seed %s: %w", address, err)
	case a.Error != "":
		return a, fmt.Errorf("seed %s: %s", address, a.Error)
	}
	a.address = address
	return a, nil
}

// adoptAddress gives a node that listens on all interfaces the address of its entry in the list,
// so that all nodes can have the same flags.
func (s *seeder) adoptAddress(answers []seedAnswer, silent error) error {
	m := s.member
	if !m.guessed {
		return nil
	}
	if i := slices.IndexFunc(answers, s.isOwn); i >= 0 {
		m.address = answers[i].address
	} else if silent != nil {
		return postponef("this node has not found itself among the seeds; if it is none, set --node-advertise: %w", silent)
	}
	m.guessed = false
	return m.checkCertificate()
}

func (s *seeder) isOwn(a seedAnswer) bool { return a.Process == s.process }

// found returns nil if this node may start a cluster, given that all other seeds are empty.
func (s *seeder) found(answers []seedAnswer) error {
	for _, a := range answers {
		if !slices.Equal(a.Seeds, s.addresses) {
			return postponef("the seed %s has other seeds, %s: give all nodes the same --seeds", a.address, strings.Join(a.Seeds, ","))
		}
	}
	switch m := s.member; {
	case s.hasData.Load() && !slices.ContainsFunc(answers, s.isOwn):
		return fmt.Errorf("%s has data, but this node is not among the seeds, which would form another cluster: add its address to --seeds on all nodes", m.opts.DataDir)
	case !s.hasData.Load() && !s.isOwn(answers[0]):
		return postponef("all seeds are empty, and %s is about to found the cluster", answers[0].address)
	case m.state.Load().Joined: // it had begun to join a cluster of which nothing is left
		if err := m.update(func(s *state) { s.Joined = false }); err != nil {
			return err
		}
	}
	s.hasData.Store(true)
	return nil
}

// join joins through one of the seeds that have data. They take turns by round.
func (s *seeder) join(ctx context.Context, occupied []seedAnswer, round int) error {
	if members := slices.DeleteFunc(slices.Clone(occupied), func(a seedAnswer) bool { return a.Cluster.IsZero() }); len(members) > 0 {
		occupied = members
	}
	first := occupied[0]
	if i := slices.IndexFunc(occupied, func(a seedAnswer) bool { return a.Cluster != first.Cluster }); i >= 0 {
		return postponef("the seeds %s and %s belong to different clusters, %s and %s: stop the one that is wrong",
			first.address, occupied[i].address, first.Cluster, occupied[i].Cluster)
	}
	usable := time.Since(s.invitedAt) < meta.InvitationLifetime/2 && slices.ContainsFunc(occupied, func(a seedAnswer) bool { return a.Process == s.inviter })
	if !usable {
		a, err := s.ask(ctx, occupied[round%len(occupied)].address, seedRequest{Invite: true})
		if err != nil {
			return postponed{err}
		}
		s.invitation = a.Invitation
		s.inviter = a.Process
		s.invitedAt = time.Now()
	}
	i, err := s.member.checkInvitation(s.invitation)
	if err != nil {
		return err
	}
	err = s.member.redeem(ctx, i)
	r, refused := errors.AsType[refusal](err)
	if !refused {
		return err
	}
	if r.elsewhere { // the inviter may be cut off from the majority, or have a new authority
		s.inviter = ""
	}
	return postponed{err}
}

// answer serves a node that has proved the secret.
func (s *seeder) answer(ctx context.Context, body []byte) []byte {
	state := s.member.state.Load()
	a := seedAnswer{Process: s.process, Seeds: s.addresses, Cluster: state.Cluster, Empty: state.NodeID == 0 && !s.hasData.Load()}
	var req seedRequest
	err := json.Unmarshal(body, &req)
	switch sponsor := s.sponsor.Load(); {
	case err != nil || !req.Invite:
	case sponsor == nil:
		err = errors.New("it is still starting, or waits for a majority of the voters")
	default:
		a.Invitation, err = sponsor.Invite(ctx)
	}
	if err != nil {
		a.Error = err.Error()
	}
	body, _ = json.Marshal(a) // plain data
	return body
}

// waitLog tells the operator what a start is waiting for, without repeating itself.
type waitLog struct {
	opts          *Options
	began, warned time.Time
}

func (w *waitLog) note(reason string) {
	w.opts.Waiting(reason)
	switch {
	case w.began.IsZero():
		w.began = time.Now()
		w.opts.Logger.Info("waiting for other nodes", "reason", reason)
	case time.Since(w.began) >= quietWait && time.Since(w.warned) >= time.Minute:
		w.warned = time.Now()
		w.opts.Logger.Warn("waiting for other nodes", "reason", reason)
	}
}
