package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/peer"
)

// probeTimeout bounds a Probe. A refusal takes one round trip; a lost machine never answers.
const probeTimeout = time.Second

// controllerHost carries out the duties of the Controller on the driver's shard.
type controllerHost struct {
	proposals      chan<- proposal
	peers          *peer.Network
	logger         *slog.Logger
	probes         sync.WaitGroup
	clean, unclean atomic.Uint64
}

// Elections counts the elections that this process has held as the controller.
func (m *Meta) Elections() meta.ElectionCounts {
	return meta.ElectionCounts{Clean: m.duties.clean.Load(), Unclean: m.duties.unclean.Load()}
}

func (h *controllerHost) Propose(p core.Propose, done func(core.Done)) {
	h.proposals <- proposal{p, done}
}

func (h *controllerHost) Send(s core.Send, answer func(core.Input)) {
	probe := s.Message.(meta.Probe)
	if probe.NodeID == h.peers.NodeID() {
		return
	}
	h.probes.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
		defer cancel()
		if errors.Is(h.peers.Probe(ctx, probe.NodeID), peer.ErrRefused) {
			answer(meta.Refused{Probe: probe})
		}
	})
}

func (h *controllerHost) Do(duty any) {
	switch duty := duty.(type) {
	case meta.Notice:
		h.logger.Log(context.Background(), duty.Level, duty.Message, duty.Args...)
	case meta.ElectionCounts:
		h.clean.Add(duty.Clean)
		h.unclean.Add(duty.Unclean)
	default:
		panic(fmt.Sprintf("meta: the controller has no duty %T", duty))
	}
}

func (*controllerHost) Append(core.Append, func(core.Done)) {
	panic("meta: the controller appends nothing")
}
func (*controllerHost) Reset(error) { panic("meta: the controller appends nothing") }
