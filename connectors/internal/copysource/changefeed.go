package copysource

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/wait"
)

// changefeed is a connectors.ChangefeedReader with sources of many tables among its members. It reads through one
// reader of the server after another. In between a goroutine plans the next, and owns the packers meanwhile.
type changefeed struct {
	open     Open
	members  []connectors.Member // with their positions after the last Read
	packers  []*packer           // by member; nil for an ordinary one
	ordinary []int               // the indexes of those

	reader    *capture.Reader // nil between two
	planned   chan error      // nil unless the goroutine runs
	cancel    context.CancelFunc
	attempts  int      // readers since the last that has sent a stretch
	committed [][]byte // for the reader

	result connectors.ChangefeedRead
}

var _ connector.EndFinder = (*changefeed)(nil)

// OpenChangefeed implements connectors.ChangefeedPlan.Open for members that have Servers.
func OpenChangefeed(_ context.Context, members []connectors.Member, open Open) (_ connectors.ChangefeedReader, err error) {
	f := &changefeed{open: open, members: slices.Clone(members), packers: make([]*packer, len(members))}
	f.result = connectors.ChangefeedRead{Members: make([]*connectors.Read, len(members)), Partial: true}
	for i, m := range members {
		s, ok := m.Source.(*source)
		if !ok {
			f.ordinary = append(f.ordinary, i)
		} else if f.packers[i], err = newPacker(s, m.Position); err != nil {
			return nil, capture.Blame(i, err)
		}
	}
	return f, nil
}

// copies yields the packers with their members' indexes.
func (f *changefeed) copies(yield func(int, *packer) bool) {
	for i, p := range f.packers {
		if p != nil && !yield(i, p) {
			return
		}
	}
}

// Read implements connectors.ChangefeedReader.
func (f *changefeed) Read(ctx context.Context) (*connectors.ChangefeedRead, error) {
	for _, p := range f.copies {
		if f.reader != nil && p.outdated {
			f.closeReader()
		}
	}
	if f.reader == nil {
		return f.idle(), f.reopen(ctx)
	}
	stretch, err := f.reader.Read(ctx)
	if err != nil {
		if ctx.Err() != nil {
			return nil, err
		}
		f.closeReader()
		return f.idle(), f.absorb(err)
	}
	for inner, i := range f.ordinary {
		f.result.Members[i] = stretch.Members[inner]
	}
	for i, p := range f.copies {
		f.result.Members[i] = p.pack(f.reader, stretch)
		if p.pending == nil {
			f.attempts = 0
			f.result.Partial, f.result.Clock = stretch.Partial, stretch.Clock
		}
	}
	for i, read := range f.result.Members {
		f.members[i].Position = bytes.Clone(read.Next)
	}
	return &f.result, nil
}

// FindEnds implements connector.EndFinder. Its result asks each new reader, since only the caller of Read may use those.
func (f *changefeed) FindEnds(ctx context.Context, splits []connectors.Split) (connector.Reached, error) {
	var asked *capture.Reader
	var reached connector.Reached
	return func(split connectors.Split, position []byte) bool {
		if f.reader != nil && f.reader != asked {
			asked = f.reader
			reached, _ = asked.FindEnds(ctx, splits) // it cannot fail
		}
		return f.reader != nil && reached(split, position)
	}, nil
}

// idle returns a result without news.
func (f *changefeed) idle() *connectors.ChangefeedRead {
	for i, m := range f.members {
		f.result.Members[i] = &connectors.Read{Next: m.Position}
	}
	return &f.result
}

// reopen opens the next reader, if its plans are ready within connectors.Linger.
func (f *changefeed) reopen(ctx context.Context) (err error) {
	if f.planned == nil {
		planning, cancel := context.WithCancel(context.WithoutCancel(ctx))
		f.planned, f.cancel = make(chan error, 1), cancel
		go func() { f.planned <- f.plan(planning) }()
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(connectors.Linger):
		return nil
	case err = <-f.planned:
		f.planned = nil
		f.cancel()
	}
	if err != nil {
		return err
	}
	var ordinary []connectors.Member
	for _, i := range f.ordinary {
		ordinary = append(ordinary, f.members[i])
	}
	var tables []Member
	for _, p := range f.copies {
		for _, m := range p.members {
			m.index = len(ordinary) + len(tables)
			tables = append(tables, m.Member)
		}
	}
	if f.reader, err = f.open(ctx, ordinary, tables); err != nil {
		return f.absorb(err)
	}
	return f.confirm(ctx)
}

// plan plans all sources, and outlasts outages.
func (f *changefeed) plan(ctx context.Context) error {
	const prompt = 2 // a new table can take one reader that publishes it, and one that reads it
	for {
		if f.attempts >= prompt && wait.For(ctx, capture.Backoff.Delay(f.attempts-prompt)) != nil {
			return ctx.Err()
		}
		f.attempts++
		var err error
		for i, p := range f.copies {
			if err = capture.Blame(i, p.replan(ctx)); errors.Is(err, connectors.ErrTransient) {
				p.env.Health().Outage(err)
			}
			if err != nil {
				break
			}
		}
		if !errors.Is(err, connectors.ErrTransient) && !errors.Is(err, ErrCatalogChanged) {
			return err
		}
	}
}

// absorb notes for the next plan what a reader's error says of single tables, and returns the rest.
func (f *changefeed) absorb(all error) error {
	var rest []error
	for _, err := range unjoin(all) {
		blamed, _ := errors.AsType[*connectors.MemberError](err)
		switch {
		case errors.Is(err, ErrCatalogChanged):
		case slices.ContainsFunc(f.packers, func(p *packer) bool { return p != nil && p.absorb(err) }):
		case blamed == nil:
			rest = append(rest, err)
		case blamed.Member < len(f.ordinary):
			rest = append(rest, capture.Blame(f.ordinary[blamed.Member], blamed.Err))
		default:
			rest = append(rest, blamed.Err)
		}
	}
	return errors.Join(rest...)
}

// Committed implements connectors.ChangefeedReader.
func (f *changefeed) Committed(ctx context.Context, positions [][]byte) error {
	f.committed = nil
	for _, i := range f.ordinary {
		f.committed = append(f.committed, bytes.Clone(positions[i]))
	}
	for i := range f.copies {
		at, err := decodePosition(positions[i])
		if err != nil {
			return err
		}
		f.committed = append(f.committed, at.shared())
	}
	return f.confirm(ctx)
}

func (f *changefeed) confirm(ctx context.Context) error {
	if f.reader == nil || f.committed == nil {
		return nil
	}
	return f.reader.Committed(ctx, f.committed)
}

// Original implements connectors.ChangefeedReader.
func (f *changefeed) Original(member, row int) []byte {
	if inner := slices.Index(f.ordinary, member); inner >= 0 {
		return f.reader.Original(inner, row)
	}
	return nil
}

// Close implements connectors.ChangefeedReader.
func (f *changefeed) Close() error {
	if f.planned != nil {
		f.cancel()
		<-f.planned
		f.planned = nil
	}
	f.closeReader()
	return nil
}

func (f *changefeed) closeReader() {
	if f.reader != nil {
		_ = f.reader.Close() // it never fails
		f.reader = nil
	}
}
