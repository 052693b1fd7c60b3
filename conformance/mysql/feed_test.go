//go:build unix

package mysql

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/conformance/changefeed"
	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
	_ "github.com/millrace/millrace/connectors/mysql"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

const (
	createPlain = "CREATE TABLE t (id int PRIMARY KEY, n int)"
	plainStream = "schema: {id: int64, n: int64}"
	plainTable  = plainStream + ", table: id"
)

// feed is a changefeed of the test's database.
type feed struct {
	*database
	*changefeed.Feed[*tap]
}

func (db *database) feed() *feed { return &feed{db, changefeed.NewFeed[*tap](db.T)} }

// expectGap reads until a member is broken. A new reader must find that before it has caught up.
func (f *feed) expectGap(pattern string) connectors.Verdict {
	f.Helper()
	isNew := !f.IsOpen()
	err := f.ReadUntil(func() bool { return isNew && f.CaughtUp() })
	broken, ok := errors.AsType[*connectors.BrokenError](err)
	if !ok {
		f.Fatalf("got %v, want a gap with %q; reported: %s", err, pattern, f.Members[0].Reported())
	}
	f.match(broken.Reason, pattern)
	return broken.Verdict
}

// tap is a member of a feed.
type tap struct {
	*feed
	*changefeed.Tap
}

// add adds a source with more options of the verb, and the keys beside it. Its default table is t.
func (f *feed) add(options, keys string) *tap {
	f.Helper()
	p := &tap{f, changefeed.NewTap(f.name)}
	p.Env = p.Env.WithService(observer{p.Tap})
	p.edit(options, keys)
	f.Members = append(f.Members, p)
	return p
}

// edit replaces the source's declaration, and keeps its position.
func (p *tap) edit(options, keys string) {
	p.Helper()
	p.Interrupt()
	p.check(p.Declare("mysql", p.url(), options, keys))
}

// expect catches up, and compares the events since its last call.
func (p *tap) expect(want ...string) {
	p.Helper()
	p.CatchUp()
	if !slices.Equal(p.Events, want) {
		p.Fatalf("got\n%.3000s\nwant\n%.3000s", strings.Join(p.Events, "\n"), strings.Join(want, "\n"))
	}
	p.Events = nil
}

// compare compares a table's rows, or all events of a stream, with what the server selects.
func (p *tap) compare(query string) {
	p.Helper()
	got := slices.Collect(maps.Values(p.Rows))
	if !p.Plan.Changes {
		got = nil
		for _, event := range p.Events {
			_, row, _ := strings.Cut(event, " ")
			got = append(got, row)
		}
	}
	p.check(changefeed.Difference(got, p.must(query)))
}

// readSome reads up to the next events.
func (p *tap) readSome() {
	p.Helper()
	had := len(p.Events)
	p.Until(func() bool { return len(p.Events) > had })
}

func (p *tap) lint() string { return fmt.Sprint(p.Plan.Check(p.Context(), p.Env)) }

// verdict returns what `plan` finds.
func (p *tap) verdict() (v connectors.Verdict) {
	p.Helper()
	rig.Until(p.T, func() (err error) {
		v, err = p.Plan.Continuity.Verify(p.Context(), p.Env, p.Pos)
		return err
	})
	return v
}

// mend does what --rebuild-state does to a table, or --accept-gap to a stream.
func (p *tap) mend(v connectors.Verdict) {
	p.Helper()
	p.Interrupt()
	renewed, err := p.Plan.Continuity.Renew(p.Context(), p.Env.WithService(v), p.Pos)
	p.check(err)
	p.Pos = renewed
	if p.verdict().Reason != "" {
		p.Fatalf("a renewed position has the verdict %+v", p.verdict())
	}
	if p.Plan.ReplaysAhead {
		p.replay()
	}
}

// replay replaces the rows of a renewed table with those of a new snapshot.
func (p *tap) replay() {
	p.Helper()
	p.Interrupt()
	ctx, cancel := context.WithTimeout(p.Context(), testwait.Limit)
	defer cancel()
	until := p.Pos
	reader, err := p.Source.(connectors.Replayer).Replay(ctx, connectors.Split{}, nil, until)
	p.check(err)
	defer reader.Close()
	clear(p.Rows)
	for read, err := reader.Read(ctx); !errors.Is(err, io.EOF); read, err = reader.Read(ctx) {
		p.check(err)
		p.Record(read)
	}
	p.Events = nil
	p.Pos, err = p.Plan.Continuity.Replayed(until, p.Pos)
	p.check(err)
}

// observer is a tap's Health.
type observer struct{ log io.Writer }

func (o observer) Outage(err error)           { fmt.Fprintln(o.log, "outage:", err) }
func (o observer) Backlog(int64)              { fmt.Fprintln(o.log, "backlog") }
func (o observer) Snapshot(rows, total int64) { fmt.Fprintf(o.log, "snapshot %d of %d\n", rows, total) }
