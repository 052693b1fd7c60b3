package upgrade

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	_ "github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/kafka/client"
	_ "github.com/millrace/millrace/operators/builtin"
	"github.com/millrace/millrace/operators/columnar"
)

// daysRead is how many rows each topic of a life has. The row at offset i is of noon on day i of 2026.
const daysRead = 60

func noon(day int64) int64 { return time.Date(2026, 1, 1+int(day), 12, 0, 0, 0, time.UTC).UnixMicro() }

// life is the past of a pipeline, as its splits topic and its changelog would show it. It needs no log.
type life struct {
	t       *testing.T
	records map[string][]byte       // of the splits topic
	stored  map[string]*storedState // by stable name
	trimmed map[string]int64        // the start of each topic
	reword  func(string) string     // unless nil, it changes each Plan.Keeps
}

func newLife(t *testing.T) *life {
	return &life{t, map[string][]byte{}, map[string]*storedState{}, map[string]int64{}, nil}
}

// Append implements committed.Writer.
func (l *life) Append(_ string, _ int32, _ int64, key, value []byte, _ ...client.Header) error {
	l.records[string(key)] = value
	return nil
}

// EndOffset implements committed.Writer.
func (*life) EndOffset(client.TopicPartition) int64 { return 0 }

func (l *life) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// planner returns the planner of a run with a file and flags.
func (l *life) planner(file, flags string) *planner {
	l.t.Helper()
	g, err := dsl.Parse("p.yaml", []byte(file), dsl.Catalog{})
	l.must(err)
	for _, n := range g.Nodes {
		if n.Op != nil && l.reword != nil {
			n.Op.Keeps = l.reword(n.Op.Keeps)
		}
	}
	found := &committed.RecoveryScan{Recorded: committed.NewRecorded()}
	for key, value := range l.records {
		l.must(found.Recorded.Apply(0, []byte(key), value))
	}
	env := plannerEnv{plan: plan.New(g), logger: slog.New(slog.DiscardHandler)}
	env.last = committed.NewEpoch(env.plan)
	_, err = env.last.Load(found.Recorded)
	l.must(err)
	env.last.Number.Store(found.Recorded.Epoch.Epoch)
	p := plannerOf(env, found, policyOf(flags))
	p.stored = l.stored
	for _, f := range p.plan.Sources {
		p.replays.known[f.Head] = l.replay(p, f.Head)
	}
	return p
}

func policyOf(flags string) *StatePolicy {
	policy := &StatePolicy{}
	for flag := range strings.FieldsSeq(flags) {
		switch name, value, _ := strings.Cut(flag, "="); name {
		case "rebuild":
			policy.Rebuild = append(policy.Rebuild, value)
		case "drop":
			policy.Drop = append(policy.Drop, value)
		case "accept":
			policy.AcceptGap = true
		}
	}
	return policy
}

func (l *life) replay(p *planner, source *dsl.Node) *replay {
	r := &replay{Reread: Reread{Source: source.Name}, watermark: noon(daysRead - 1)}
	for tp, end := range p.Recorded.Epoch.OffsetsIn(p.plan.SourceTopics(source)) {
		r.partitions = append(r.partitions, partitionReplay{split: connectors.Split{ID: tp.String()}, tp: tp, logStart: l.trimmed[tp.Topic], end: end})
	}
	r.gaps = topicGaps(source, r.partitions, p.plan.IsTableSource(source), &p.last.Positions)
	return r
}

// run commits an epoch of a file that needs no flag, in which it reads all of its new topics.
func (l *life) run(file string) {
	l.t.Helper()
	p := l.planner(file, "")
	if p.Recorded.Epoch.Epoch > 0 {
		found, err := p.planAll(l.t.Context())
		l.must(err)
		p.markStale(found)
		recordLosses(p, found)
	}
	epoch := p.last.Next(l, 1)
	for _, f := range p.plan.Sources {
		split := connectors.Split{ID: string(p.plan.SourceTopics(f.Head)) + "/0"}
		l.must(p.last.Topics.AddSplits(f.Head, []connectors.Split{split}))
		l.must(epoch.AddSplit(f.Head, split.ID, committed.SplitState{Known: true, Position: committed.PositionOf(daysRead), Watermark: noon(daysRead - 1)}))
		read := &eventtime.IndexUpdate{Highest: columnar.MinTime}
		for day := range int64(daysRead) {
			read.Rows, read.Highest = append(read.Rows, eventtime.IndexEntry{Offset: day, Before: read.Highest, Time: noon(day)}), noon(day)
		}
		if f.Head.EventTime != nil {
			epoch.AddIndexUpdate(f.Head, split.ID, read)
		}
	}
	watermarks := map[*dsl.Node]int64{}
	for _, f := range p.plan.Stages {
		n := f.Head
		watermarks[n] = noon(daysRead - 1)
		if !n.Op.Regroups {
			layout := &statelayout.Stored{Version: n.Op.StateVersion, Layout: n.Op.StateLayout}
			l.stored[p.last.Names.Of(n)] = &storedState{keys: map[uint64]struct{}{0: {}}, layout: layout}
		}
	}
	l.must(epoch.AddEpoch(watermarks))
}
