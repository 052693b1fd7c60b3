package log

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/status"
)

// methodOffsets asks a node where the partitions that it leads end. A group's coordinator
// reports the group's lag, but leads only some of its partitions.
const methodOffsets = "metrics.offsets"

// offsetsTimeout is how long a scrape waits for another node.
const offsetsTimeout = 2 * time.Second

// ledOffsets is one partition in the response to methodOffsets.
type ledOffsets struct {
	Topic        string
	Index        int32
	High, Stable int64
}

// serveOffsets answers the scrapes of other nodes. A request lists topics in order.
func (n *Node) serveOffsets() {
	n.peers.Handle(methodOffsets, func(_ context.Context, _ int32, request []byte) ([]byte, error) {
		var topics []string
		if err := json.Unmarshal(request, &topics); err != nil {
			return nil, err
		}
		var led []ledOffsets
		for _, p := range n.replicas.Partitions() {
			if _, wanted := slices.BinarySearch(topics, p.Topic()); wanted {
				led = append(led, ledOffsets{Topic: p.Topic(), Index: p.Index(), Stable: p.LastStable(), High: p.HighWatermark()})
			}
		}
		return json.Marshal(led)
	})
}

// addRemoteOffsets adds to offsets the partitions of topics that other nodes lead. Those whose
// leader does not answer stay missing.
func (n *Node) addRemoteOffsets(ctx context.Context, im *meta.Image, topics map[string]bool, offsets map[partitionKey]partitionOffsets) {
	var others []int32
	for b := range im.Brokers() {
		if b.NodeID != n.opts.NodeID && !b.Fenced && len(topics) > 0 {
			others = append(others, b.NodeID)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, offsetsTimeout)
	defer cancel()
	request, _ := json.Marshal(slices.Sorted(maps.Keys(topics))) // strings cannot fail
	for _, led := range status.Gather[[]ledOffsets](ctx, n.peers, others, methodOffsets, request) {
		for _, p := range *led {
			// During a hand-over two nodes can claim a partition.
			if key := (partitionKey{p.Topic, p.Index}); p.High >= offsets[key].high {
				offsets[key] = partitionOffsets{high: p.High, stable: p.Stable}
			}
		}
	}
}
