package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/engine/internal/shard"
	"github.com/millrace/millrace/engine/internal/upgrade"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/wait"
)

// rejoinTimeout is how long the workers of a pipeline may take to return to its group after a hold.
const rejoinTimeout = 10 * time.Second

// offerMargin is for how many epochs the time that a refusal offers should keep working. New rewind points replace older
// points, and the hold of the next rewind takes a few epochs itself.
const offerMargin = 16

// ReaderOptions returns the options of a pipeline that is rewound because it reads another pipeline. Its Graph must be
// the version that its workers run. Its Cluster, FS, StateDir and State are replaced by the values of the first
// pipeline.
type ReaderOptions func(ctx context.Context, pipeline string) (Options, error)

// PlanRewindDownstream reports what RewindDownstream would do to each pipeline, or fails as it would. Each pipeline
// comes after the pipelines that it reads. It changes nothing, and is safe while the pipelines run.
func PlanRewindDownstream(ctx context.Context, o Options, to time.Time, reader ReaderOptions) ([]*RewindPlan, error) {
	c, err := findChain(ctx, o, to, reader)
	if err != nil {
		return nil, err
	}
	return c.plan(ctx)
}

// RewindDownstream is Rewind for a pipeline and all pipelines that read its topics, directly or indirectly. Each
// returns to the last commit that it has recorded before the time, or else to its beginning. From then on the readers
// skip the records that are written again, so they count no row twice.
//
// It changes nothing unless all pipelines can be rewound. If it fails after that check, all of them stay held, and
// another call completes the rewind. If a pipeline reads a table of another pipeline, the call returns only once that
// table has caught up.
func RewindDownstream(ctx context.Context, o Options, to time.Time, why PauseInfo, reader ReaderOptions) error {
	c, err := findChain(ctx, o, to, reader)
	if err != nil {
		return err
	}
	if _, err := c.plan(ctx); err != nil {
		return err
	}
	if err = c.hold(ctx, why); err == nil {
		err = c.rewindFrom(ctx, 0, nil)
	}
	if _, refused := errors.AsType[*upgrade.RewindGapError](err); refused && !c.begun {
		// A commit since the plan has replaced a rewind point. Only a plan finds the time that works now.
		_, again := c.plan(ctx)
		err = cmp.Or(again, err)
	}
	switch {
	case err == nil:
		return c.release(ctx)
	case c.begun:
		return fmt.Errorf("%w; pipelines %s stay paused until you repeat the rewind", err, c.names())
	}
	return errors.Join(err, c.undoHolds(ctx))
}

// chain is a pipeline and all its downstream pipelines, during a rewind. The order of these steps lets a second rewind
// complete an interrupted rewind:
//
//  1. All members are held, so that no topic between them grows. A pipeline that would begin to read such a topic waits.
//  2. All members compute their new state. That can still refuse the rewind, as does a reader that is new since the plan.
//  3. Each member commits, a writer before its readers. The writer's commit tells what each reader has yet to skip.
//  4. All members are released.
type chain struct {
	to        time.Time
	directory *readerDirectory
	members   []*chainMember // each member comes after the members that it reads
	begun     bool           // a commit was tried
}

// chainMember is one pipeline of a chain.
type chainMember struct {
	Options
	link upgrade.Link
	hold *hold // nil until it is held
	runs bool  // the pipeline had workers when the rewind was planned
}

func findChain(ctx context.Context, first Options, to time.Time, reader ReaderOptions) (*chain, error) {
	d, err := readDirectory(ctx, first.Cluster)
	if err != nil {
		return nil, err
	}
	all, err := d.downstreamOf(first, func(name string) (Options, error) {
		o, err := reader(ctx, name)
		o.Cluster, o.FS = first.Cluster, first.FS
		o.StateDir, o.State = first.StateDir, first.State
		return o, err
	})
	if err != nil {
		return nil, err
	}
	writers, err := d.writers(ctx)
	if err != nil {
		return nil, err
	}
	c := &chain{to: to, directory: d}
	for _, o := range all {
		m := &chainMember{Options: o, link: upgrade.Link{Readers: d.readersOf(o.Graph.Nodes, nil), Cowriters: map[string][]string{}}}
		for topic := range writers {
			m.link.Cowriters[topic] = slices.DeleteFunc(slices.Clone(writers[topic]), func(name string) bool { return name == o.Graph.Name })
		}
		if m.StateDir != "" {
			m.StateDir = path.Join(m.StateDir, o.Graph.Name)
		}
		m.completeForRewind(ctx)
		c.members = append(c.members, m)
	}
	return c, nil
}

func (c *chain) names() string {
	var names []string
	for _, m := range c.members {
		names = append(names, m.Graph.Name)
	}
	return strings.Join(names, ", ")
}

// request returns the rewind request for the i-th member. The members before it must have been planned.
func (c *chain) request(i int, to time.Time) upgrade.RewindRequest {
	m := c.members[i]
	m.link.Inputs = nil
	for _, writer := range c.members[:i] {
		m.link.Inputs = append(m.link.Inputs, writer.link.Outputs...)
	}
	return upgrade.RewindRequest{To: to, AcceptGap: m.State.AcceptGap, Link: &m.link}
}

// plan returns the plan of each member. If input is missing, the error suggests only a time that works for all members.
func (c *chain) plan(ctx context.Context) ([]*RewindPlan, error) {
	plans, err := c.planTo(ctx, c.to, 0)
	if err == nil {
		return plans, nil
	}
	if refused, ok := errors.AsType[*upgrade.RewindGapError](err); ok {
		for _, margin := range []uint64{0, offerMargin} { // the second search replaces the first time, if it finds one
			refused.FindEarliest(c.to, func(to time.Time) bool {
				_, err := c.planTo(ctx, to, margin)
				return err == nil
			})
		}
	}
	return nil, c.explain(len(plans), err)
}

// planTo plans the rewind of all members to a time. If a member fails, planTo also returns the plans of the members
// before it. See upgrade.Link for the margin.
func (c *chain) planTo(ctx context.Context, to time.Time, margin uint64) (plans []*RewindPlan, err error) {
	for i, m := range c.members {
		m.link.Margin = margin
		err := m.asGuest(ctx, func(s *shard.Shard, last lastRun) error {
			plan, _, err := planRewind(ctx, s, last, c.request(i, to))
			plans, m.runs = append(plans, plan), last.running || last.held
			return err
		})
		if err != nil {
			return plans[:i], err
		}
	}
	return plans, nil
}

// explain adds to the error of the i-th member that it is downstream of the pipeline that the user has named.
func (c *chain) explain(i int, err error) error {
	if i == 0 {
		return err
	}
	return fmt.Errorf("pipeline %s is downstream of %s: %w", c.members[i].Graph.Name, c.members[0].Graph.Name, err)
}

// hold holds all members. It begins with the readers, so that no running reader sees its writer stop.
func (c *chain) hold(ctx context.Context, why PauseInfo) (err error) {
	for _, m := range slices.Backward(c.members) {
		order := orderOf(why)
		for _, n := range m.Graph.Nodes {
			switch {
			case n.Kind != dsl.Sink:
			case n.Sink.Topic != "":
				order.Topics = append(order.Topics, n.Sink.Topic)
			case n.Sink.TopicPrefix != "":
				order.Prefixes = append(order.Prefixes, n.Sink.TopicPrefix)
			}
		}
		if m.hold, err = newHold(ctx, m.Cluster, m.Graph.Name, order); err != nil {
			return err
		}
	}
	return nil
}

func (c *chain) undoHolds(ctx context.Context) (err error) {
	for _, m := range c.members {
		if m.hold != nil {
			err = errors.Join(err, m.hold.undo(ctx))
		}
	}
	return err
}

// checkReaders fails if a pipeline has begun to read one of the chain's topics since the chain was found.
func (c *chain) checkReaders(ctx context.Context) error {
	now, err := readDirectory(ctx, c.directory.cluster)
	if err != nil {
		return err
	}
	for _, m := range c.members {
		for topic, readers := range now.readersOf(m.Graph.Nodes, nil) {
			if i := slices.IndexFunc(readers, func(name string) bool { return !slices.Contains(m.link.Readers[topic], name) }); i >= 0 {
				return fmt.Errorf("pipeline %s has begun to read topic %s meanwhile, so nothing was changed; repeat the rewind, which then includes it", readers[i], topic)
			}
		}
	}
	return nil
}

// errLaterMember ends the rewind of a member because a later member has failed.
var errLaterMember = errors.New("the rewind of another pipeline has failed")

// rewindFrom computes the new state of the members from the i-th on, and then runs the commits of all members. It
// recurses inside each member's rewind, so that the member's state stays open until its commit. commits belongs to the
// earlier members.
func (c *chain) rewindFrom(ctx context.Context, i int, commits []func() error) error {
	if i == len(c.members) {
		if err := c.checkReaders(ctx); err != nil {
			return err
		}
		c.begun = true
		for i, commit := range commits {
			if err := commit(); err != nil {
				return c.explain(i, err)
			}
		}
		return nil
	}
	var later error
	m, q := c.members[i], c.request(i, c.to)
	q.Ready = func(commit func() error) error {
		if later = c.rewindFrom(ctx, i+1, append(commits, commit)); later != nil {
			return errLaterMember
		}
		return nil
	}
	err := m.asGuest(ctx, func(s *shard.Shard, _ lastRun) error { return m.rewind(ctx, s, q) })
	if later != nil || err == nil {
		return later
	}
	return c.explain(i, err)
}

// release ends the holds. A join does not wait for a table that is behind, so the reader of a table is released only
// once the pipelines before it have caught up.
func (c *chain) release(ctx context.Context) error {
	caughtUp := 0
	for i, m := range c.members {
		var err error
		for ; err == nil && caughtUp < i && c.readsTable(i); caughtUp++ {
			err = c.awaitCatchUp(ctx, c.members[caughtUp], m)
		}
		if err == nil {
			err = m.hold.release(ctx)
		}
		if err != nil {
			return fmt.Errorf("%w; pipeline %s and the pipelines after it stay paused until you repeat the rewind", err, m.Graph.Name)
		}
	}
	return nil
}

// readsTable reports whether a member reads the topic of an earlier member as a table.
func (c *chain) readsTable(i int) bool {
	reads := c.directory.reads[c.members[i].Graph.Name]
	return slices.ContainsFunc(c.members[i].link.Inputs, func(in committed.ChainRewind) bool { return reads[in.Topic] == committed.AsTable })
}

// awaitCatchUp waits until a writer has read its topics up to their present ends, unless it makes no progress.
func (c *chain) awaitCatchUp(ctx context.Context, writer, reader *chainMember) error {
	name, cl := writer.Graph.Name, writer.hold.client
	var inputs []client.TopicPartition
	for topic := range c.directory.reads[name] {
		partitions, err := cl.Partitions(ctx, topic)
		if err != nil {
			return err
		}
		inputs = append(inputs, logrange.Partitions(topic, int(partitions))...)
	}
	unread, err := cl.ListOffsets(ctx, client.LastStable, inputs...)
	if err != nil {
		return err
	}
	var before map[client.TopicPartition]client.Committed
	for moved := time.Now(); ; {
		offsets, err := cl.FetchOffsets(ctx, name, false)
		if err != nil {
			return err
		}
		maps.DeleteFunc(unread, func(tp client.TopicPartition, end int64) bool { return offsets[tp].Offset >= end })
		if len(unread) == 0 {
			return nil
		}
		for tp := range unread {
			if offsets[tp].Offset != before[tp].Offset {
				moved = time.Now()
			}
		}
		before = offsets
		workers, err := membership.Describe(ctx, cl, name)
		if err != nil {
			return err
		}
		pause, _, _ := writer.hold.topic.Orders()
		if still := time.Since(moved); !writer.runs || pause.On || still > holdTimeout || still > rejoinTimeout && len(workers) == 0 {
			reader.Logger.Warn(fmt.Sprintf("pipeline %s has not caught up, so %s can join rows with an older table; to mend those, rewind %[2]s when %[1]s has caught up", name, reader.Graph.Name))
			return nil
		}
		if err := wait.For(ctx, holdPoll); err != nil {
			return err
		}
	}
}
