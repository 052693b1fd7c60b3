package changefeed

import (
	"context"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// Member is a type that embeds a *Tap.
type Member interface{ tap() *Tap }

// Feed reads its members as one changefeed, commits each read, and checks the changefeed's promises about stamps.
type Feed[M Member] struct {
	// Members may be changed while no reader is open.
	Members []M
	// OnWhole is called after each read that is not Partial.
	OnWhole func()
	// Partial is that of the last read.
	Partial bool
	// Events has those of all members, in the order of the reads.
	Events []string

	t      testing.TB
	reader connectors.ChangefeedReader
	clock  int64
}

// NewFeed returns a feed that is interrupted at the end of the test.
func NewFeed[M Member](t testing.TB, members ...M) *Feed[M] {
	f := &Feed[M]{Members: members, OnWhole: func() {}, t: t}
	t.Cleanup(f.Interrupt)
	return f
}

// IsOpen reports whether the feed has a reader.
func (f *Feed[M]) IsOpen() bool { return f.reader != nil }

// Interrupt closes the reader. The next read opens another at the members' positions.
func (f *Feed[M]) Interrupt() {
	if f.reader != nil {
		_ = f.reader.Close()
		f.reader = nil
	}
}

// ReadUntil reads until done, or the first error. A failed read interrupts the feed.
func (f *Feed[M]) ReadUntil(done func() bool) error {
	ctx, cancel := context.WithTimeout(f.t.Context(), testwait.Limit)
	defer cancel()
	for {
		if err := f.step(ctx); err != nil || done() {
			return err
		}
	}
}

// Until is ReadUntil for reads that have to succeed.
func (f *Feed[M]) Until(done func() bool) {
	f.t.Helper()
	if err := f.ReadUntil(done); err != nil {
		first := f.Members[0].tap()
		f.t.Fatalf("%v; at %s; reported: %s", err, first.Pos, first.Reported())
	}
}

// CaughtUp reports whether the last read was whole, and had all that was committed when its reader was opened.
func (f *Feed[M]) CaughtUp() bool { return f.Members[0].tap().Last.Loaded && !f.Partial }

// CatchUp reads, with a new reader, everything that is committed.
func (f *Feed[M]) CatchUp() {
	f.t.Helper()
	f.Interrupt()
	f.Until(f.CaughtUp)
}

func (f *Feed[M]) open(ctx context.Context) (err error) {
	var members []connectors.Member
	for _, m := range f.Members {
		members = append(members, connectors.Member{Source: m.tap().Source, Position: m.tap().Pos})
	}
	f.reader, err = f.Members[0].tap().Plan.Changefeed.Open(ctx, members)
	return err
}

func (f *Feed[M]) step(ctx context.Context) error {
	if f.reader == nil {
		if err := f.open(ctx); err != nil {
			return err
		}
	}
	read, err := f.reader.Read(ctx)
	if err != nil {
		f.Interrupt()
		return err
	}
	var positions [][]byte
	for i, m := range f.Members {
		p := m.tap()
		had := len(p.Events)
		p.Record(read.Members[i])
		positions = append(positions, p.Pos)
		f.Events = append(f.Events, p.Events[had:]...)
		for _, stamp := range read.Members[i].Timestamps {
			if p.Plan.Changes && stamp < f.clock || !read.Partial && stamp >= read.Clock {
				f.t.Fatalf("member %d has the stamp %d, between the clocks %d and %d", i, stamp, f.clock, read.Clock)
			}
		}
	}
	f.Partial, f.clock = read.Partial, max(f.clock, read.Clock)
	if !f.Partial {
		f.OnWhole()
	}
	return f.reader.Committed(ctx, positions)
}
