// Package sourcetest runs a source from its YAML in tests, with the positions and marks that the engine
// would commit.
package sourcetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/testkit/testwait"
	_ "github.com/millrace/millrace/operators/builtin" // a table needs its verb
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Plan plans a source from its keys in YAML.
func Plan(s *connectors.SourceSpec, keys string) (*connectors.SourcePlan, error) {
	verbs := &connectors.Registry{}
	discard := &connectors.SinkSpec{Name: "discard", Plan: func(connectors.SinkInput) (*connectors.SinkPlan, error) {
		return &connectors.SinkPlan{AfterCommit: func(connectors.Env) (connectors.AfterCommitSink, error) { return nil, errors.ErrUnsupported }}, nil
	}}
	if err := errors.Join(verbs.AddSource(s), verbs.AddSink(discard)); err != nil {
		return nil, err
	}
	g, err := dsl.Parse("test.yaml", fmt.Appendf(nil, "pipeline: test\nsources:\n  in: {%s}\nsinks:\n  out: {from: in, discard: {}}\n", keys), dsl.Catalog{Connectors: verbs})
	if err != nil {
		return nil, err
	}
	return g.Nodes[0].Source, nil
}

// Container returns a file of the format with the rows of a batch.
func Container(t testing.TB, format string, b *columnar.Batch) []byte {
	t.Helper()
	f, _ := codec.Lookup(format)
	var out bytes.Buffer
	w, err := f.NewFileWriter(&out, b.Schema, spec.Config{})
	if err == nil {
		err = errors.Join(w.Write(b, func(_ int32, err error) { t.Fatal(err) }), w.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// Run is a pipeline of one source, which commits every Read.
type Run struct {
	T    *testing.T
	Spec *connectors.SourceSpec
	Keys string // may change between runs
	Env  connectors.Env

	source    connectors.Source
	readers   map[connectors.Split]connectors.Reader
	positions map[string][]byte
	marks     map[string]map[string][]byte
	log       lockedLog
}

type lockedLog struct {
	sync.Mutex
	text []byte
}

func (l *lockedLog) Write(p []byte) (int, error) {
	l.Lock()
	defer l.Unlock()
	l.text = append(l.text, p...)
	return len(p), nil
}

// Logged returns what the source has logged.
func (r *Run) Logged() string {
	r.log.Lock()
	defer r.log.Unlock()
	return string(r.log.text)
}

// Marked returns the keys of the committed marks, sorted.
func (r *Run) Marked() (keys []string) {
	for _, marks := range r.marks {
		keys = slices.AppendSeq(keys, maps.Keys(marks))
	}
	slices.Sort(keys)
	return keys
}

// New creates the source with the committed marks.
func (r *Run) New() connectors.Source {
	r.T.Helper()
	plan, err := Plan(r.Spec, r.Keys)
	if err != nil {
		r.T.Fatal(err)
	}
	r.Env.Logger, r.Env.Endless = slog.New(slog.NewTextHandler(&r.log, nil)), r.Env.Endless || !plan.Bounded
	source, err := plan.New(r.Env, nil)
	if err != nil {
		r.T.Fatal(err)
	}
	for split, marks := range r.marks {
		source.(connector.Marker).ResumeMarks(split, maps.Clone(marks))
	}
	return source
}

func (r *Run) start() error {
	if r.positions == nil {
		r.positions, r.marks = map[string][]byte{}, map[string]map[string][]byte{}
		r.T.Cleanup(r.Stop)
	}
	r.source, r.readers = r.New(), map[connectors.Split]connectors.Reader{}
	splits, err := r.source.Splits(r.T.Context())
	for _, split := range splits {
		reader, err := r.source.Open(r.T.Context(), split, r.positions[split.ID])
		if err != nil {
			return err
		}
		r.readers[split] = reader
	}
	return err
}

// Stop ends the run. The next Read begins another.
func (r *Run) Stop() {
	for _, reader := range r.readers {
		_ = reader.Close()
	}
	if r.source != nil {
		_ = r.source.Close()
	}
	r.source, r.readers = nil, nil
}

// Read returns rows until enough reports true, or until the run ends or fails. A row is its values with
// spaces between them, an error row is "!" and its cause, and the end of a table's reading is "complete".
func (r *Run) Read(enough func(rows []string) bool) (rows []string, err error) {
	ctx, cancel := context.WithCancel(testwait.Context(r.T))
	defer cancel()
	if r.source == nil {
		err = r.start()
	}
	for err == nil && len(r.readers) > 0 {
		if enough != nil && enough(rows) {
			return rows, nil
		}
		rows, err = r.readEach(ctx, rows)
	}
	r.Stop()
	return rows, err
}

func (r *Run) readEach(ctx context.Context, rows []string) ([]string, error) {
	for split, reader := range r.readers {
		got, err := reader.Read(ctx)
		if err == io.EOF {
			delete(r.readers, split)
			err = reader.Close()
		} else if err == nil {
			rows = append(rows, rowsOf(got)...)
			r.commit(split.ID, got)
			if got.Warning != "" {
				r.Env.Logger.Warn(got.Warning)
			}
		}
		if err != nil {
			return rows, err
		}
	}
	return rows, nil
}

func (r *Run) commit(split string, got *connectors.Read) {
	r.positions[split] = slices.Clone(got.Next)
	for _, m := range got.Marks {
		if r.marks[split] == nil {
			r.marks[split] = map[string][]byte{}
		}
		r.marks[split][m.Key] = slices.Clone(m.Value)
		if m.Value == nil {
			delete(r.marks[split], m.Key)
		}
	}
}

func rowsOf(got *connectors.Read) (rows []string) {
	for i := 0; got.Batch != nil && i < got.Batch.Rows; i++ {
		var values []string
		for _, col := range slices.Concat(got.Batch.Cols, got.Record) {
			values = append(values, col.ValueStr(i))
		}
		rows = append(rows, strings.Join(values, " "))
	}
	for _, e := range got.Errors {
		rows = append(rows, "! "+e.Err.Error())
	}
	if got.Complete != 0 {
		rows = append(rows, "complete")
	}
	return rows
}

// ExpectStop fails the test unless the next run reads no row, and stops with an error that has the text.
func (r *Run) ExpectStop(text string) {
	r.T.Helper()
	if rows, err := r.Read(nil); len(rows) > 0 || err == nil || !strings.Contains(err.Error(), text) {
		r.T.Fatalf("read %q and ended with %v, want an error with %q", rows, err, text)
	}
}

// AcceptGap gives the following runs --accept-gap, or takes it away.
func (r *Run) AcceptGap(accept bool) {
	r.Env = r.Env.WithService(connector.GapConsent(func() bool { return accept }))
}

// Expect reads to the end, or as many rows as are wanted if there is no end.
func (r *Run) Expect(want ...string) {
	r.T.Helper()
	got, err := r.Read(func(rows []string) bool { return r.Env.Endless && len(rows) >= len(want) })
	if err != nil || !slices.Equal(got, want) {
		r.T.Fatalf("read %.500q and %v, want %.500q", got, err, want)
	}
}

// Await reads until the source has logged a text, and expects no rows.
func (r *Run) Await(text string) {
	r.T.Helper()
	if got, err := r.Read(func([]string) bool { return strings.Contains(r.Logged(), text) }); err != nil || len(got) > 0 || !strings.Contains(r.Logged(), text) {
		r.T.Fatalf("read %.500q and %v, and want no rows and %q in\n%s", got, err, text, r.Logged())
	}
}

// Replay returns the rows that a replay of the first split reads, each after its offset. It opens the source
// anew for each result, as after a crash.
func (r *Run) Replay() (rows []string) {
	r.T.Helper()
	source := r.New()
	defer source.Close()
	splits, err := source.Splits(r.T.Context())
	for from := []byte(nil); err == nil; {
		var reader connectors.Reader
		if reader, err = source.(connectors.Replayer).Replay(r.T.Context(), splits[0], from, r.positions[splits[0].ID]); err != nil {
			break
		}
		got := &connectors.Read{Next: from}
		for err == nil && (got.Batch == nil || got.Batch.Rows+len(got.Errors) == 0) {
			got, err = reader.Read(r.T.Context())
		}
		if err == nil {
			for i, row := range rowsOf(got)[:got.Batch.Rows] {
				rows = append(rows, fmt.Sprint(got.Batch.Pos.Offset[i], ": ", row))
			}
			from = slices.Clone(got.Next)
		}
		_ = reader.Close()
	}
	if err != io.EOF {
		r.T.Fatal(err)
	}
	return rows
}

// Redecode returns what a run that begins now makes of a dead letter of the first split.
func (r *Run) Redecode(offset int64, raw string) []string {
	r.T.Helper()
	defer r.Stop()
	err := r.start()
	splits, _ := r.source.Splits(r.T.Context())
	var d connector.Redecoder
	var got *connectors.Read
	if err == nil {
		d, err = r.source.(connector.RedecodingSource).NewRedecoder(r.T.Context(), splits[0])
	}
	if err == nil {
		got, err = d.Decode(r.T.Context(), &connector.FailedRecord{Offset: offset, Value: []byte(raw)})
	}
	if err != nil {
		r.T.Fatal(err)
	}
	return rowsOf(got)
}

// Extent returns what a replay of the first split would read.
func (r *Run) Extent() connectors.Extent {
	r.T.Helper()
	source := r.New()
	defer source.Close()
	splits, err := source.Splits(r.T.Context())
	if err != nil {
		r.T.Fatal(err)
	}
	e, err := source.(connectors.Replayer).Extent(r.T.Context(), splits[0], r.positions[splits[0].ID])
	if err != nil {
		r.T.Fatal(err)
	}
	return e
}
