package ask

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/contract/fileline"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
)

var errEnough = errors.New("the limit is reached")

// run is an attempt as one plan sees it: that of the whole query, or that of an input.
type run struct {
	*Plan
	*attempt
}

// attempt is one attempt at an answer.
type attempt struct {
	whole   *Plan
	readers []*run // one for each of its inputs

	skip    int64 // the rows that are still to be left out, for an OFFSET
	out     Writer
	sorter  *sorter    // nil if rows go out as they come
	follows *following // nil unless the query follows a table

	last *position // of the row that has reached the limit; see takeUnsorted

	now     int64           // in microseconds
	windows []*windowColumn // of the answer
	opens   []*openRows     // of the inputs that can have open windows

	causes       causes
	firstSkipped string
	tombstones   int64
	unread       atomic.Int64 // rows in the groups that sources have skipped
	dead         atomic.Int64 // see deadRows

	mu      sync.Mutex // guards summary.Notes
	summary Summary
}

// Run writes the answer to out. A query that follows returns nil once ctx ends.
func (p *Plan) Run(ctx context.Context, out Writer) (Summary, error) {
	if p.env.Follow {
		if err := p.showAsWritten(out); err != nil {
			return Summary{}, err
		}
		if err := p.prepareToFollow(out); err != nil {
			return Summary{}, err
		}
	}
	for _, in := range p.inputs() {
		var stop func()
		ctx, stop = in.watchPartitions(ctx)
		defer stop()
	}
	defer func() {
		if ctx.Err() != nil {
			p.giveAdvice()
		}
	}()
	if err := p.holdRows(ctx); err != nil {
		return Summary{}, p.classify(err)
	}
	if p.readsLog() { // the process can be killed before it gets to give any
		p.giveAdvice()
	}
	for {
		if err := p.allowFractions(); err != nil {
			return Summary{}, err
		}
		r := p.newRun(out)
		r.label()
		err := r.run(ctx)
		if lack, ok := errors.AsType[needsNulls](err); ok {
			if err := p.build(); err != nil || !out.Discard() {
				return r.summary, p.classify(cmp.Or(err, lack.error))
			}
			continue
		}
		if s, ok := errors.AsType[surprise](err); ok {
			if err := p.correct(ctx, s); err != nil {
				return r.summary, p.classify(err)
			}
			continue
		}
		if err == nil && !p.env.Follow && p.settings.Limit > 0 {
			for _, in := range r.readers {
				in.observeOutsideSpan()
				in.observeFirstRecords(ctx)
			}
			r.noteWindows()
			for _, in := range r.readers {
				in.noteTimes(ctx)
				in.noteAhead()
				in.noteRecords()
			}
		}
		r.summary.Time, r.summary.Key = p.chain.TimeColumn, p.key()
		return r.summary, p.classify(err)
	}
}

func (p *Plan) newRun(out Writer) *run {
	a := &attempt{whole: p, out: out}
	if p.selection != nil {
		a.skip = p.selection.result.Offset
	}
	for _, in := range p.inputs() {
		reader := &run{Plan: in, attempt: a}
		if in.totals != nil {
			in.totals.Note = func(f infer.Finding) { reader.note(in.sentence(f)) }
		}
		a.readers = append(a.readers, reader)
		in.rankWritten(p.chain)
	}
	return &run{Plan: p, attempt: a}
}

// noteRecords names the records that the answer lacks, or that it may have counted wrongly.
func (r *run) noteRecords() {
	if note := r.trimmedNote(); note != "" {
		r.note(note)
	}
	if r.undated != nil && r.undated.Load() {
		r.note(r.rewindWarning())
	}
	if !r.env.Follow {
		r.noteUnmatched()
	}
}

// Zone returns the name of the query's time zone.
func (p *Plan) Zone() string { return cmp.Or(p.q.Zone, "UTC") }

// key returns Summary.Key.
func (p *Plan) key() []string {
	if p.chain.Table == nil {
		return nil
	}
	key := p.chain.Table.Key
	if p.sink() != nil && !p.q.Groups() {
		key = p.topic.sink.Key
	}
	if slices.ContainsFunc(key, func(name string) bool { return p.Schema().Index(name) < 0 }) {
		return nil
	}
	return key
}

func (r *run) run(ctx context.Context) (err error) {
	schema := r.Schema()
	if r.env.Follow {
		if schema, err = r.follow(); err != nil {
			return err
		}
		for _, in := range r.readers {
			defer in.watchMarks(ctx)()
			in.noteRecords()
		}
	} else if r.chain.Order != nil {
		r.sorter = newSorter(r.chain, r.skip+min(r.settings.Limit, question.NoLimit-r.skip), r.env)
		defer r.sorter.close()
	}
	for _, in := range append([]*run{r}, r.readers...) {
		for _, note := range slices.Concat(in.notes, in.guessNotes(), in.chain.Notes) {
			in.note(note)
		}
	}
	if err = r.out.Begin(schema); err == nil && r.settings.Limit > 0 {
		err = r.read(ctx)
	}
	if err == nil && r.sorter != nil {
		err = r.sorter.drain(func(b *columnar.Batch) error { return cmp.Or(context.Cause(ctx), r.write(b)) })
	}
	if err == nil || errors.Is(err, errEnough) || r.env.Follow && ctx.Err() != nil {
		return r.out.End()
	}
	return err
}

func (r *run) read(ctx context.Context) error {
	stats, err := engine.Once(ctx, engine.OnceOptions{Graph: r.graph, Cluster: r.env.Cluster, Services: services{r}, TempDir: r.env.TempDir,
		Logger: Warnings(r.note), Rows: r.take, EndsEarly: r.sorter == nil && r.settings.Limit != question.NoLimit, Progress: r.progress})
	r.summary.Read = r.rowsRead(stats)
	r.noteLacking()
	r.noteLosses(stats)
	if err == nil {
		err = cmp.Or(r.checkRead(r.summary.Read), r.checkLacking(), r.checkLiveTotals())
	}
	if err == nil || errors.Is(err, errEnough) {
		return cmp.Or(r.checkGuesses(0), err)
	}
	return err
}

// rowsRead leaves out the row from which a SELECT makes its constants.
func (r *run) rowsRead(stats engine.Stats) (rows int64) {
	for i, n := range stats.Nodes {
		if n.Kind == dsl.Source && r.graph.Nodes[i].PartOf == "" {
			rows += n.In
		}
	}
	return rows - r.dead.Load()
}

// take receives the rows of the graph's sinks.
func (r *run) take(sink *dsl.Node, b *columnar.Batch) error {
	if sink.Name == dsl.ErrorsSink {
		return r.takeErrors(b)
	}
	if err := cmp.Or(r.checkLacking(), r.checkRounding(b)); err != nil {
		return err
	}
	switch {
	case r.follows != nil:
		return r.follows.apply(b)
	case r.sorter != nil:
		return cmp.Or(r.sorter.add(b), r.checkRows(min(r.sorter.added-r.skip, r.settings.Limit)))
	}
	return r.takeUnsorted(b)
}

// position is the place of a row in its source.
type position struct {
	split  string
	offset int64
}

// takeUnsorted writes rows as they come. The failures of a batch can follow its rows, and must not go unnoticed
// if they lie before the limit. So the query ends only with the split's next batch, or the epoch.
func (r *run) takeUnsorted(b *columnar.Batch) error {
	if r.last != nil {
		if b.Pos == nil || b.Pos.Split == r.last.split {
			return errEnough
		}
		return nil
	}
	left := r.settings.Limit - r.summary.Rows
	skip := r.skip
	err := r.write(b)
	if !errors.Is(err, errEnough) || b.Pos == nil || b.Pos.From != nil {
		return err
	}
	r.last = &position{b.Pos.Split, fileline.Line(b.Pos.Offset[slices.Collect(b.Selected())[skip+left-1]])}
	return nil
}

// write passes on the answer's columns of b, from the offset up to the limit.
func (r *run) write(b *columnar.Batch) error {
	view := columnar.Batch{Schema: r.Schema(), Cols: b.Cols[:len(r.Schema().Columns)], Rows: b.Rows, Sel: b.Sel}
	if r.skip > 0 {
		skipped := min(r.skip, int64(b.Len()))
		r.skip -= skipped
		if view.Sel = slices.Collect(b.Selected())[skipped:]; len(view.Sel) == 0 {
			return nil
		}
	}
	if left := r.settings.Limit - r.summary.Rows; int64(view.Len()) > left {
		view.Sel = slices.Collect(view.Selected())[:left]
	}
	r.summary.Rows += int64(view.Len())
	if err := r.checkRows(r.summary.Rows); err != nil {
		return err
	}
	r.observeWindows(&view)
	if err := r.checkGuesses(view.Len()); err != nil {
		return err
	}
	if err := r.out.Write(&view); err != nil || r.summary.Rows < r.settings.Limit {
		return err
	}
	return errEnough
}

func (p *Plan) checkRows(rows int64) error {
	if most := p.env.MaxRows; most > 0 && rows > most {
		return question.Errorf(question.OverLimit, "the answer has more than the limit of %d rows; filter or group them, set limit, or use millrace query", most)
	}
	return nil
}

// progress ends an epoch.
func (r *run) progress(stats engine.Stats) error {
	if err := r.checkLiveTotals(); err != nil {
		return err
	}
	if r.last != nil {
		return errEnough
	}
	if r.env.Follow { // no row may follow those that were left out
		if err := r.checkLacking(); err != nil {
			return err
		}
	}
	if r.env.Progress != nil {
		r.env.Progress(r.rowsRead(stats))
	}
	if r.follows != nil && r.follows.screen != nil {
		return r.follows.redraw()
	}
	if r.env.Follow {
		return r.out.Flush()
	}
	return r.checkRead(r.rowsRead(stats))
}

// services are those of the query's connectors.
type services struct{ run *run }

// Extend implements engine.Services.
func (s services) Extend(env connectors.Env) connectors.Env {
	for _, in := range s.run.inputs() {
		if in.topic != nil && in.name == env.Node {
			env = env.WithService(in.topicRange()).WithService(deadRows{&s.run.dead})
		}
	}
	return env.WithService(s.run.env.Registry).WithService(s.run.decider(env.Node))
}

// RowFailed implements diagnosis.Observer.
func (s services) RowFailed(text string, cause error) {
	ownRoutes := func(in *Plan) bool { return in.file != nil } // its error rows may never come
	if !slices.ContainsFunc(s.run.inputs(), ownRoutes) {
		s.run.causes.add(text, cause)
	}
}

var _ diagnosis.Observer = services{}
