//go:build unix

package mysql

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
	_ "github.com/millrace/millrace/connectors/mysql"
	_ "github.com/millrace/millrace/connectors/stdout"
	"github.com/millrace/millrace/dsl"
	_ "github.com/millrace/millrace/operators/builtin"
)

const (
	createPlain = "CREATE TABLE t (id int PRIMARY KEY, n int)"
	plainStream = "schema: {id: int64, n: int64}"
	plainTable  = plainStream + ", table: id"
)

// feed plays the engine's part for a changefeed, and checks its promises about stamps.
type feed struct {
	*database
	members []*tap
	reader  connectors.ChangefeedReader
	onWhole func()

	clock           int64
	loaded, partial bool
}

func (db *database) feed() *feed {
	f := &feed{database: db, onWhole: func() {}}
	db.Cleanup(f.interrupt)
	return f
}

// interrupt closes the reader. The next read opens another at the positions.
func (f *feed) interrupt() {
	if f.reader != nil {
		_ = f.reader.Close()
		f.reader = nil
	}
}

func (f *feed) step(ctx context.Context) (err error) {
	if f.reader == nil {
		var members []connectors.Member
		for _, p := range f.members {
			members = append(members, connectors.Member{Source: p.source, Position: p.pos})
		}
		if f.reader, err = f.members[0].plan.Changefeed.Open(ctx, members); err != nil {
			return err
		}
	}
	read, err := f.reader.Read(ctx)
	if err != nil {
		f.interrupt()
		return err
	}
	for i, p := range f.members {
		p.record(read.Members[i])
		for _, stamp := range read.Members[i].Timestamps {
			if p.plan.Changes && stamp < f.clock || !read.Partial && stamp >= read.Clock {
				f.Fatalf("member %d has the stamp %d, between the clocks %d and %d", i, stamp, f.clock, read.Clock)
			}
		}
	}
	if f.loaded, f.partial, f.clock = read.Members[0].Loaded, read.Partial, max(f.clock, read.Clock); !f.partial {
		f.onWhole()
	}
	return nil
}

// readUntil reads until done, or the first error.
func (f *feed) readUntil(done func() bool) error {
	ctx, cancel := context.WithTimeout(f.Context(), rig.Timeout)
	defer cancel()
	for {
		if err := f.step(ctx); err != nil || done() {
			return err
		}
	}
}

func (f *feed) until(done func() bool) {
	f.Helper()
	if err := f.readUntil(done); err != nil {
		f.Fatalf("%v; at %s; reported: %s", err, f.members[0].pos, f.members[0].reported())
	}
}

func (f *feed) caughtUp() bool { return f.loaded && !f.partial }

// catchUp reads, with a new reader, everything that is committed.
func (f *feed) catchUp() {
	f.Helper()
	f.interrupt()
	f.until(f.caughtUp)
}

// expectGap reads until a member is broken. A new reader must find that before it has caught up.
func (f *feed) expectGap(pattern string) connectors.Verdict {
	f.Helper()
	isNew := f.reader == nil
	err := f.readUntil(func() bool { return isNew && f.caughtUp() })
	broken, ok := errors.AsType[*connectors.BrokenError](err)
	if !ok {
		f.Fatalf("got %v, want a gap with %q; reported: %s", err, pattern, f.members[0].reported())
	}
	f.match(broken.Reason, pattern)
	return broken.Verdict
}

// tap is a member of a feed.
type tap struct {
	*feed
	observer
	plan   *connectors.SourcePlan
	env    connectors.Env
	source connectors.Source

	pos    []byte
	events []string          // "insert 1|a", "truncate" or "error RAW: CAUSE"
	rows   map[string]string // as a table, with all columns but the last as its key
}

// add adds a source with more options of the verb, and the keys beside it. Its default table is t.
func (f *feed) add(options, keys string) *tap {
	f.Helper()
	p := &tap{feed: f, rows: map[string]string{}}
	p.env = connectors.Env{Pipeline: f.name, Node: "rows", Logger: slog.New(slog.NewTextHandler(&p.observer, nil))}.
		WithService(&p.observer).WithService(connectors.RecordParts{"op"})
	p.edit(options, keys)
	f.members = append(f.members, p)
	return p
}

// edit replaces the source's declaration, and keeps its position.
func (p *tap) edit(options, keys string) {
	p.Helper()
	if p.interrupt(); !strings.Contains(options, "table:") {
		options = "table: t, " + options
	}
	text := fmt.Sprintf("pipeline: p\nsources:\n  rows: {mysql: {url: %q, %s}, %s}\nsinks:\n  out: {from: rows, stdout: {}}\n", p.url(), options, keys)
	graph, err := dsl.Parse("pipeline.yaml", []byte(text), dsl.Catalog{})
	p.check(err)
	p.plan = graph.Nodes[0].Source
	p.source, err = p.plan.New(p.env, nil)
	p.check(err)
}

func (p *tap) record(read *connectors.Read) {
	if read.Truncated {
		p.events = append(p.events, "truncate")
		clear(p.rows)
	}
	for i := range read.Batch.Rows {
		var values []string
		for _, column := range read.Batch.Cols {
			values = append(values, column.ValueStr(i))
		}
		op, row, key := read.Record[0].ValueStr(i), strings.Join(values, "|"), strings.Clone(strings.Join(values[:len(values)-1], "|"))
		if p.events, p.rows[key] = append(p.events, op+" "+row), row; op == "delete" {
			delete(p.rows, key)
		}
	}
	for _, e := range read.Errors {
		p.events = append(p.events, fmt.Sprintf("error %s: %v", e.Raw, e.Err))
	}
	p.pos = slices.Clone(read.Next)
}

// expect catches up, and compares the events since its last call.
func (p *tap) expect(want ...string) {
	p.Helper()
	if p.catchUp(); !slices.Equal(p.events, want) {
		p.Fatalf("got\n%.3000s\nwant\n%.3000s", strings.Join(p.events, "\n"), strings.Join(want, "\n"))
	}
	p.events = nil
}

// compare compares a table's rows, or all events of a stream, with what the server selects.
func (p *tap) compare(query string) {
	p.Helper()
	got := slices.Collect(maps.Values(p.rows))
	if !p.plan.Changes {
		got = nil
		for _, event := range p.events {
			_, row, _ := strings.Cut(event, " ")
			got = append(got, row)
		}
	}
	p.check(difference(got, p.must(query)))
}

// readSome reads up to the next events.
func (p *tap) readSome() {
	p.Helper()
	had := len(p.events)
	p.until(func() bool { return len(p.events) > had })
}

func (p *tap) lint() string { return fmt.Sprint(p.plan.Check(p.Context(), p.env)) }

// verdict returns what `plan` finds.
func (p *tap) verdict() (v connectors.Verdict) {
	p.Helper()
	rig.Until(p.T, func() (err error) {
		v, err = p.plan.Continuity.Verify(p.Context(), p.env, p.pos)
		return err
	})
	return v
}

// mend does what --rebuild-state does to a table, or --accept-gap to a stream.
func (p *tap) mend(v connectors.Verdict) {
	p.Helper()
	p.interrupt()
	renewed, err := p.plan.Continuity.Renew(p.Context(), p.env.WithService(v), p.pos)
	p.check(err)
	if p.pos = renewed; p.verdict().Reason != "" {
		p.Fatalf("a renewed position has the verdict %+v", p.verdict())
	}
	if p.plan.ReplaysAhead {
		p.replay()
	}
}

// replay replaces a table's rows with those of a new snapshot.
func (p *tap) replay() {
	p.Helper()
	p.interrupt()
	ctx, cancel := context.WithTimeout(p.Context(), rig.Timeout)
	defer cancel()
	until := p.pos
	reader, err := p.source.(connectors.Replayer).Replay(ctx, connectors.Split{}, nil, until)
	p.check(err)
	defer reader.Close()
	clear(p.rows)
	for read, err := reader.Read(ctx); !errors.Is(err, io.EOF); read, err = reader.Read(ctx) {
		p.check(err)
		p.record(read)
	}
	p.events = nil
	p.pos, err = p.plan.Continuity.Replayed(until, p.pos)
	p.check(err)
}

// observer is a tap's Health and log.
type observer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *observer) Write(text []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(text)
}

func (o *observer) reported() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// says returns a condition for until.
func (o *observer) says(text string) func() bool {
	return func() bool { return strings.Contains(o.reported(), text) }
}

func (o *observer) Outage(err error)           { fmt.Fprintln(o, "outage:", err) }
func (o *observer) Backlog(int64)              { fmt.Fprintln(o, "backlog") }
func (o *observer) Snapshot(rows, total int64) { fmt.Fprintf(o, "snapshot %d of %d\n", rows, total) }
