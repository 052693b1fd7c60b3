package admincmd

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
)

// stallCheck is how often consume --share looks whether its group advances.
const stallCheck = 5 * time.Second

// explainStalls warns of records that a leader cannot read, until ctx ends. To a share consumer they look
// like an empty queue. So where the group stands still, it reads as plain consume does, whose client warns.
func (s *shareConsumer) explainStalls(ctx context.Context) {
	type place struct {
		offset int64 // -1 without a position
		checks int   // that have found the group there
	}
	places := map[int32]place{}
	for wait.For(ctx, stallCheck) == nil {
		v, err := s.view(ctx)
		if err != nil {
			continue // finished reports it
		}
		positions, err := s.positions(ctx, v)
		if err != nil {
			continue
		}
		partitions, _ := v.Select(s.topic)
		for _, tp := range partitions {
			p, known := positions[tp.Partition]
			at := place{-1, 1}
			if known {
				if p.Committed == nil || p.Lag == nil || *p.Lag == 0 {
					continue
				}
				at.offset = *p.Committed
			}
			if last := places[tp.Partition]; last.offset == at.offset {
				at.checks += last.checks
			}
			places[tp.Partition] = at
			switch {
			case known && at.checks == 2:
				first := remote.Selection{From: strconv.FormatInt(at.offset, 10), Partition: tp.Partition, Count: 1, Uncommitted: true}
				_ = first.Scan(ctx, s.client, s.topic, func(client.TopicPartition, *client.Records) error { return nil }, func() error { return nil })
			case !known && at.checks == 1 && s.millrace && strings.HasPrefix(s.reset, "by_duration"):
				s.term.Warn("notice", fmt.Sprintf("waiting for the group's start in %s, perhaps because the leader cannot read from its disk or tier: see millrace cluster info", tp))
			}
		}
	}
}
