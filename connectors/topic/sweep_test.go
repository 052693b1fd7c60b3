package topic

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// thinned answers each fetch with one batch, and leaves out the batches at some offsets, as compaction would.
type thinned struct {
	client.Cluster
	broker  kmsg.Requestor
	removed []int64
}

func (c thinned) Broker(id int32) kmsg.Requestor {
	return thinned{c.Cluster, c.Cluster.Broker(id), c.removed}
}

func (c thinned) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if c.broker == nil {
		return c.Cluster.Request(ctx, req)
	}
	resp, err := c.broker.Request(ctx, req)
	if fetch, ok := resp.(*kmsg.FetchResponse); ok && err == nil && len(fetch.Topics) > 0 {
		p := &fetch.Topics[0].Partitions[0]
		for rest := p.RecordBatches; len(rest) > 0; {
			p.RecordBatches, rest, _ = record.Split(rest)
			if h, _ := record.ParseHeader(p.RecordBatches); !slices.Contains(c.removed, h.BaseOffset) {
				break
			}
		}
	}
	return resp, err
}

func TestTableReaderAsksForSweeps(t *testing.T) {
	t.Parallel()
	c := cluster(t, kfake.SeedTopics(1, "t"))
	for n := range 8 {
		write(t, c, fmt.Sprintf(`{"n":%d}`, n))
	}
	for _, test := range []struct {
		name    string
		from    uint64
		removed []int64
		marks   map[string][]byte
		want    string
	}{
		{name: "no hole", from: 1},
		{name: "a hole behind the reader", from: 2, removed: []int64{1}},
		{name: "a first read", removed: []int64{1, 4}},
		{name: "one hole", from: 1, removed: []int64{2}, want: "sweep at 2"},
		{name: "three holes", from: 1, removed: []int64{1, 3, 5}, want: "sweep at 1, mark, sweep at 7, unmark"},
		{name: "a crash after the last hole", from: 7, marks: map[string][]byte{sweepMark: {1}}, want: "sweep at 7, unmark"},
	} {
		in := connectors.SourceInput{Name: "in", Config: config("t", "earliest"), Format: connectors.Format{Name: "json"}, Schema: schema(t, "n:int64"), Table: true, Key: []string{"n"}}
		plan, err := SourceSpec.Plan(in)
		if err != nil {
			t.Fatal(err)
		}
		s, err := plan.New(connectors.Env{}.WithService(thinned{Cluster: c, removed: test.removed}), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		s.(*tableSource).ResumeMarks("t/0", test.marks)
		r, err := s.Open(testwait.Context(t), connectors.Split{ID: "t/0"}, binary.BigEndian.AppendUint64(nil, test.from))
		if err != nil {
			t.Fatal(err)
		}
		if got := sweepsUntilLoaded(t, r); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

func sweepsUntilLoaded(t *testing.T, r connectors.Reader) string {
	var events []string
	for {
		rd, err := r.Read(testwait.Context(t))
		if err != nil {
			t.Fatal(err)
		}
		if rd.Truncated {
			events = append(events, fmt.Sprint("sweep at ", rd.Reread.Before))
		}
		for _, m := range rd.Marks {
			events = append(events, map[bool]string{true: "mark", false: "unmark"}[m.Value != nil])
		}
		if rd.Loaded || rd.AtEnd {
			return strings.Join(events, ", ")
		}
	}
}
