package lake

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/zeebo/xxh3"
	"golang.org/x/text/encoding"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/textform"
	"github.com/millrace/millrace/internal/text/glob"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// SourceOptions is what a verb adds to the fields `follow`, `max_line` and `encoding`.
type SourceOptions struct {
	Readers int           // splits that share the objects
	Every   time.Duration // between listings
	// Settle is set if objects are written in place. A source that can wait then reads one only once it has
	// been unchanged for that long, and takes one that it cannot open as incomplete.
	Settle time.Duration
	// Open returns the store and what to read in it. It contacts nothing.
	Open func(connectors.Env) (Store, *glob.Pattern, error)
}

type sourcePlan struct {
	SourceOptions
	in       connectors.SourceInput
	format   *codec.Format
	schema   *columnar.Schema
	follow   bool
	maxLine  int
	encoding encoding.Encoding
	changes  bool // the format encodes a table's changes
	whole    bool
}

// PlanSource plans a source of objects.
func PlanSource(in connectors.SourceInput, o SourceOptions) (_ *connectors.SourcePlan, err error) {
	p := &sourcePlan{SourceOptions: o, in: in, follow: in.Config.Get("follow").Bool, maxLine: int(in.Config.Get(textform.MaxLineField.Name).Int)}
	if p.format, err = LookupFormat(in.Format, in.Config); err != nil {
		return nil, err
	}
	if p.schema, err = p.format.Schema(in.Schema, in.Format.Config); err != nil {
		return nil, err
	}
	if p.encoding, err = textform.DeclaredEncoding(in.Config); err != nil {
		return nil, err
	}
	if !p.format.Reads(codec.Container) {
		d, err := p.format.Decoder(p.schema, nil, in.Key, in.Format.Config)
		if err != nil {
			return nil, err
		}
		_, p.changes = d.(codec.ChangeDecoder)
	}
	if p.whole = in.Table && !in.History && !p.follow && !p.changes; p.whole || p.changes {
		p.Readers = 1 // a reading has one end, and changes have one order
	}
	return &connectors.SourcePlan{Schema: p.schema, Bounded: !p.follow, Whole: p.whole, Changes: p.changes, Check: p.check,
		RowOptions: []string{textform.EncodingField.Name, textform.MaxLineField.Name},
		New:        func(env connectors.Env, want []string) (connectors.Source, error) { return p.open(env, want) }}, nil
}

// LookupFormat returns a connector's format, or an error at the position of cfg.
func LookupFormat(f connectors.Format, cfg spec.Config) (*codec.Format, error) {
	found, ok := codec.Lookup(f.Name)
	if !ok {
		return nil, spec.Errorf(cfg.Pos, "unknown-format", "unknown format %q", f.Name)
	}
	return found, nil
}

// source has a fixed number of splits, which share the objects by the hash of their names. A split for each
// object would restart all tasks whenever one appears.
type source struct {
	*sourcePlan
	store   Store
	pattern *glob.Pattern
	env     connectors.Env
	want    []string
	logger  *slog.Logger

	mu    sync.Mutex
	marks map[string]map[string][]byte // guarded by mu; as committed, by split
	// memories is guarded by mu, and has the splits that were opened. A split's reader is the only one to change its own.
	memories   map[string]*memory
	sums       map[sumKey]int64      // guarded by mu
	redecoders map[string]*redecoder // guarded by mu; the latest of each split

	// The splits share their listings. Whoever holds the token may use these.
	token    wait.Lock
	listed   []Object
	listedAt time.Time // when that listing began
}

func (p *sourcePlan) open(env connectors.Env, want []string) (*source, error) {
	store, pattern, err := p.Open(env)
	if err != nil {
		return nil, err
	}
	return &source{sourcePlan: p, store: store, pattern: pattern, env: env, want: want, logger: cmp.Or(env.Logger, slog.New(slog.DiscardHandler)),
		marks: map[string]map[string][]byte{}, memories: map[string]*memory{}, sums: map[sumKey]int64{}, redecoders: map[string]*redecoder{},
		token: wait.NewLock()}, nil
}

// Splits implements connectors.Source.
func (s *source) Splits(context.Context) ([]connectors.Split, error) {
	splits := make([]connectors.Split, s.Readers)
	for i := range splits {
		splits[i] = connectors.Split{ID: fmt.Sprintf("reader-%d", i), Partition: int32(i)}
	}
	return splits, nil
}

// ResumeMarks implements connector.Marker.
func (s *source) ResumeMarks(split string, marks map[string][]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.marks[split] = marks
}

// resume decodes a position, with the marks that belong to it.
func (s *source) resume(split connectors.Split, pos []byte) (at position, marks map[string]mark, err error) {
	if at, err = parsePosition(pos); err != nil {
		return at, nil, err
	}
	if pos != nil && at.readers != int64(s.Readers) {
		return at, nil, &connectors.SetupError{Problem: fmt.Sprintf("the objects were shared among %d readers, and %d would read some of them again", at.readers, s.Readers),
			Fix: fmt.Sprintf("set readers: %d, or give the source another name to read everything again", at.readers)}
	}
	at.readers = int64(s.Readers)
	if pos == nil {
		return at, map[string]mark{}, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	marks, err = parseMarks(s.marks[split.ID])
	return at, marks, err
}

// Open implements connectors.Source.
func (s *source) Open(ctx context.Context, split connectors.Split, pos []byte) (connectors.Reader, error) {
	if s.whole {
		return s.start(ctx, pos, newTableReader(s, split, pos, s.env.Endless)), nil
	}
	at, marks, err := s.resume(split, pos)
	if err != nil {
		return nil, err
	}
	m := &memory{marks, at}
	s.mu.Lock()
	s.memories[split.ID] = m
	s.mu.Unlock()
	return findingReader{s.start(ctx, at.append(nil), newStreamReader(s, split, m, pos == nil)), m}, nil
}

// Close implements connectors.Source.
func (s *source) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.redecoders {
		_ = d.Close() // it has only read
	}
	return s.store.Close()
}

// list returns the objects that match, from a listing that began after since. They are sorted, which a
// store's listing need not be. An empty object has no rows, and may be a file that is about to be written.
func (s *source) list(ctx context.Context, since time.Time) ([]Object, error) {
	if !s.token.Acquire(ctx) {
		return nil, ctx.Err()
	}
	defer s.token.Release()
	if s.listedAt.After(since) {
		return s.listed, nil
	}
	began := time.Now()
	objects, err := listMatches(ctx, s.store, s.pattern, math.MaxInt)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", s.name(), err)
	}
	s.listed, s.listedAt = slices.CompactFunc(objects, func(a, b Object) bool { return a.Key == b.Key }), began
	return s.listed, nil
}

// name returns the pattern as users know it.
func (s *source) name() string { return s.store.Name(s.pattern.String()) }

func (s *source) owns(split connectors.Split, name string) bool {
	return xxh3.HashString(name)%uint64(s.Readers) == uint64(split.Partition)
}

// unsettled reports whether an object may still be being written.
func (s *source) unsettled(o Object) bool { return time.Since(o.Modified).Abs() < s.Settle }

func noMatch(name string) error {
	return &connectors.SetupError{Problem: "nothing matches " + name,
		Fix: "check the path; * stays within a folder, ** does not, and names that begin with _ or . are skipped"}
}
