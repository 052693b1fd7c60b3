package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
)

// A client that asked the wrong node is told the right one with the error (KIP-951),
// and nothing where that would mislead it.
func TestLeaderHint(t *testing.T) {
	const self = 1
	wrong := kerr.NotLeaderForPartition.Code
	for _, c := range []struct {
		name  string
		state *meta.Partition
		code  int16
		want  bool
	}{
		{"another leads", &meta.Partition{Leader: 3}, wrong, true},
		{"an older epoch", &meta.Partition{Leader: self}, kerr.FencedLeaderEpoch.Code, true},
		{"this node is not ready", &meta.Partition{Leader: self}, wrong, false},
		{"nobody leads", &meta.Partition{Leader: -1}, wrong, false},
		{"no such partition", nil, wrong, false},
		{"another error", &meta.Partition{Leader: 3}, kerr.OffsetOutOfRange.Code, false},
	} {
		if got := worthAHint(c.state, self, c.code); got != c.want {
			t.Errorf("%s: %v", c.name, got)
		}
	}
}
