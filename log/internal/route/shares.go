package route

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/coord"
	"github.com/millrace/millrace/log/internal/share"
)

// shareOutcomes are the results of a load or save, by their number between nodes. The last
// stands for every unknown outcome.
var shareOutcomes = []error{nil, share.ErrFenced, share.ErrStale, share.ErrNoState, coord.ErrUnavailable}

// Shares is the share.Store of a node's partition leaders. It finds each group's coordinator.
type Shares struct {
	view  *View
	local share.Store
}

var _ share.Store = (*Shares)(nil)

// NewShares returns a node's Shares, and begins to serve other nodes from local, its coordinator.
func NewShares(view *View, local share.Store) *Shares {
	s := &Shares{view, local}
	if !view.Alone() {
		view.opts.Peers.Handle(methodShares, s.serve)
	}
	return s
}

// Load implements share.Store.
func (s *Shares) Load(ctx context.Context, k share.Key, leaderEpoch int32) (share.State, error) {
	return s.send(ctx, true, k, share.State{LeaderEpoch: leaderEpoch})
}

// Save implements share.Store.
func (s *Shares) Save(ctx context.Context, k share.Key, state share.State) error {
	_, err := s.send(ctx, false, k, state)
	return err
}

func (s *Shares) send(ctx context.Context, load bool, k share.Key, state share.State) (share.State, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	im := s.view.image()
	node := coordinator(im, topicname.ConsumerOffsets, k.Group)
	if node == s.view.opts.NodeID {
		return s.apply(ctx, load, k, state)
	}
	request := append(encode(shareRequest{im.Index(), load, k.Topic, k.Partition, headOf(state)}, state.Runs), k.Group...)
	response, err := s.view.call(ctx, node, methodShares, request)
	if err != nil {
		return share.State{}, err
	}
	h, runs, _, err := decode[shareResponse, share.Run](response)
	return h.State.with(runs), cmp.Or(err, shareOutcomes[min(int(h.Outcome), len(shareOutcomes)-1)])
}

func (s *Shares) serve(ctx context.Context, _ int32, request []byte) ([]byte, error) {
	h, runs, group, err := decode[shareRequest, share.Run](request)
	if err != nil {
		return nil, err
	}
	if err := s.view.await(ctx, h.MetadataIndex); err != nil {
		return nil, err
	}
	state, err := s.apply(ctx, h.Load, share.Key{Group: string(group), Topic: h.Topic, Partition: h.Partition}, h.State.with(runs))
	outcome := slices.IndexFunc(shareOutcomes, func(known error) bool { return errors.Is(err, known) })
	if outcome < 0 {
		outcome = len(shareOutcomes) - 1
	}
	return encode(shareResponse{uint8(outcome), headOf(state)}, state.Runs), nil
}

func (s *Shares) apply(ctx context.Context, load bool, k share.Key, state share.State) (share.State, error) {
	if load {
		return s.local.Load(ctx, k, state.LeaderEpoch)
	}
	return share.State{}, s.local.Save(ctx, k, state)
}
