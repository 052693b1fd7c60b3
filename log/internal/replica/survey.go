package replica

import (
	"context"
	"sync"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/plain"
)

const (
	// methodLogEnds takes a []meta.PartitionRef and returns a meta.LogEnd for each.
	methodLogEnds = "log-ends"
	surveyTimeout = 5 * time.Second
)

var codec plain.Codec

// Survey asks the live replicas of the leaderless partitions among refs where their logs end,
// for meta.ElectLeaders. It makes one call per node, and leaves out those that do not answer.
func (m *Manager) Survey(ctx context.Context, im *meta.Image, refs []meta.PartitionRef) map[meta.PartitionRef][]meta.LogEnd {
	ends, byNode := map[meta.PartitionRef][]meta.LogEnd{}, map[int32][]meta.PartitionRef{}
	for _, ref := range refs {
		p := im.Partition(ref.Topic, ref.Index)
		if _, twice := ends[ref]; twice || p == nil || p.Leader >= 0 {
			continue
		}
		ends[ref] = nil
		for _, node := range p.Nodes() {
			if b := im.Broker(node); b != nil && !b.Fenced {
				byNode[node] = append(byNode[node], ref)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	for node, refs := range byNode {
		asking.Go(func() {
			answer, err := m.askLogEnds(ctx, node, refs)
			if err != nil || len(answer) != len(refs) {
				m.o.Logger.Warn("cannot ask a node about its logs for an unclean election", "node", node, "error", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			for i, ref := range refs {
				ends[ref] = append(ends[ref], answer[i])
			}
		})
	}
	asking.Wait()
	return ends
}

func (m *Manager) askLogEnds(ctx context.Context, node int32, refs []meta.PartitionRef) (ends []meta.LogEnd, err error) {
	if node == m.o.NodeID || m.o.Peers == nil {
		return m.logEnds(refs)
	}
	answer, err := m.o.Peers.Call(ctx, node, methodLogEnds, codec.Encode(refs))
	if err == nil {
		err = codec.Decode(answer, &ends)
	}
	return ends, err
}

func (m *Manager) serveLogEnds(_ context.Context, _ int32, request []byte) ([]byte, error) {
	var refs []meta.PartitionRef
	if err := codec.Decode(request, &refs); err != nil {
		return nil, err
	}
	ends, err := m.logEnds(refs)
	return codec.Encode(ends), err
}

func (m *Manager) logEnds(refs []meta.PartitionRef) ([]meta.LogEnd, error) {
	ends := make([]meta.LogEnd, len(refs))
	for i, ref := range refs {
		ends[i] = meta.LogEnd{NodeID: m.o.NodeID, LastEpoch: -1, Offset: -1}
		if r := m.local(ref); r != nil && r.log != nil {
			ends[i].Offset = r.log.LogEnd()
			ends[i].LastEpoch = r.log.Replica().EpochBefore(ends[i].Offset)
		}
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed { // its logs only seemed to be missing
		return nil, errClosing
	}
	return ends, nil
}
