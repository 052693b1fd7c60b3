package ask

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/question"
	"github.com/millrace/millrace/operators/columnar"
)

// A sink's topic also holds what earlier versions of its pipeline wrote, but only the last version describes it.

// startOver is the remedy for rows that the last version would not have written.
const startOver = "if an earlier version of the pipeline wrote this, run it under a new name and with a new topic"

// allowMissing returns a plan in which the column that a sink's row lacks can be null, or nil. A row without its
// key or final is not identified as newer ones are, so it could count twice.
func (p *Plan) allowMissing(cause string) *Plan {
	sink := p.sink()
	if sink == nil {
		return nil
	}
	for _, c := range sink.Schema().Columns {
		if !strings.Contains(cause, "field "+c.Name+" is missing") || c.Name == sink.Final || slices.Contains(sink.Key, c.Name) {
			continue
		}
		next := *p
		c.Type.Nullable = true
		next.settings.Types = append(slices.Clip(p.settings.Types), c)
		next.notef("older records lack %s, so it is null in the rows that have not been written again", c.Name)
		if next.build() == nil {
			return &next
		}
	}
	return nil
}

const windowEnd = "window_end"

// maxWindows is how many windows a windowWatch compares.
const maxWindows = 100_000

type window struct{ start, end int64 }

func (w window) String() string {
	return "from " + question.TimeText(time.UnixMicro(w.start)) + " to " + question.TimeText(time.UnixMicro(w.end))
}

// contains reports whether a window that starts no earlier lies within w. Hopping windows of days do not count,
// which share a bound where the clock changes.
func (w window) contains(inner window) bool {
	const hour = int64(time.Hour / time.Microsecond)
	length := inner.end - inner.start
	return inner.end <= w.end && (length < 22*hour || w.end-w.start-length > 2*hour)
}

// windowWatch collects the windows of a sink's rows. If their length was changed, the topic has the same input twice.
type windowWatch struct {
	mu   sync.Mutex
	seen map[window]bool
}

// watchWindows applies to a sink whose windows all have one length.
func (p *Plan) watchWindows(in *question.Input) {
	sink := p.sink()
	if sink == nil || sink.Step == "" || sink.Key == nil || sink.Time != question.WindowStart || p.q.Records || p.env.Follow {
		return
	}
	schema, err := p.declared.Schema()
	isTime := func(name string) bool {
		i := schema.Index(name)
		return i >= 0 && schema.Columns[i].Type == columnar.Type{Kind: columnar.Timestamp}
	}
	if err == nil && isTime(question.WindowStart) && isTime(windowEnd) {
		p.windowsSeen = &windowWatch{seen: map[window]bool{}}
		in.Inspect, in.Inspected = p.windowsSeen.observe, []string{question.WindowStart, windowEnd}
	}
}

func (w *windowWatch) observe(b *columnar.Batch) {
	starts, ends := columnar.Int64s(b.Cols[b.Schema.Index(question.WindowStart)]), columnar.Int64s(b.Cols[b.Schema.Index(windowEnd)])
	w.mu.Lock()
	defer w.mu.Unlock()
	for row := range b.Selected() {
		if len(w.seen) < maxWindows {
			w.seen[window{starts[row], ends[row]}] = true
		}
	}
}

// checkWindows refuses to aggregate windows that lie within others. A list shows them, so it gets a note.
func (r *run) checkWindows() error {
	if r.windowsSeen == nil {
		return nil
	}
	all := slices.SortedFunc(maps.Keys(r.windowsSeen.seen), func(a, b window) int { return cmp.Or(cmp.Compare(a.start, b.start), cmp.Compare(b.end, a.end)) })
	for i := 1; i < len(all); i++ {
		if outer, inner := all[i-1], all[i]; outer.contains(inner) {
			err := question.Errorf(BadRow, "%s has a window %s within one %s, so its input counts twice; %s", r.q.Source, inner, outer, startOver)
			if r.q.Groups() {
				return err
			}
			r.note(err.Message)
			break
		}
	}
	return nil
}
