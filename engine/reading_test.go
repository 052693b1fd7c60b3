package engine

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

const readingPipeline = `
pipeline: readings
sources:
  mem: {mem: {}, table: {key: key}}
sinks:
  out: {from: mem, topic: out}
`

// versionedSource is a table that is read whole: each version once, in steps of any length.
// Some readings are given up half-way.
type versionedSource struct {
	memSource
	rng      *rand.Rand // guarded by mu
	versions [][]memRow
}

func (v *versionedSource) Splits(context.Context) ([]connectors.Split, error) {
	return []connectors.Split{{ID: "all"}}, nil
}

func (v *versionedSource) Open(_ context.Context, _ connectors.Split, pos []byte) (connectors.Reader, error) {
	r := &versionedReader{v: v}
	if pos != nil {
		r.done = int(binary.BigEndian.Uint64(pos))
	}
	return r, nil
}

type versionedReader struct {
	v       *versionedSource
	done    int // versions that were read
	in      connectors.Reader
	reading int64
}

func (r *versionedReader) Read(ctx context.Context) (*connectors.Read, error) {
	r.v.mu.Lock()
	if r.v.rng.IntN(8) == 0 {
		time.Sleep(time.Millisecond) // so that an epoch may end here
	}
	restart, step := r.in == nil || r.v.rng.IntN(30) == 0, 1+r.v.rng.IntN(20)
	r.v.mu.Unlock()
	if r.done == len(r.v.versions) {
		return nil, io.EOF
	}

	if restart {
		r.reading++
		one := &memSource{splits: r.v.versions[r.done : r.done+1], step: step, gate: r.v.gate}
		r.in, _ = one.Open(ctx, connectors.Split{}, nil)
	}
	rd, err := r.in.Read(ctx)
	if err == io.EOF {
		r.done, r.in = r.done+1, nil
		return &connectors.Read{Complete: r.reading, Next: r.next(), AtEnd: r.done == len(r.v.versions)}, nil
	}
	if err != nil {
		return nil, err
	}
	rd.Batch.Pos.Reading = r.reading
	rd.Next, rd.AtEnd = r.next(), false
	return rd, nil
}

func (r *versionedReader) next() []byte {
	if r.done == 0 {
		return nil
	}
	return binary.BigEndian.AppendUint64(nil, uint64(r.done))
}

func (r *versionedReader) Committed(context.Context, []byte) error { return nil }
func (r *versionedReader) Close() error                            { return nil }

// TestReadingsAgainstModel reads a table that changes whole, again and again, with failures,
// stops and lost state directories. The sink's topic has to hold the last version, and no
// record that changes nothing.
func TestReadingsAgainstModel(t *testing.T) {
	t.Parallel()
	onSeeds(t, 3, 15, readingsAgainstModel)
}

func readingsAgainstModel(t *testing.T, rng *rand.Rand) {
	t.Helper()
	versions := make([][]memRow, 1+rng.IntN(8))
	for i := range versions {
		if i > 0 {
			versions[i] = append(versions[i], versions[i-1]...)
		}
		for range rng.IntN(60) {
			row := memRow{fmt.Sprint("k", rng.IntN(50)), rng.Int64N(50), 0}
			if at := rng.IntN(len(versions[i]) + 1); at < len(versions[i]) && rng.IntN(3) > 0 {
				versions[i][at] = row
			} else {
				versions[i] = append(versions[i], row)
			}
		}
		if len(versions[i]) > 0 && rng.IntN(3) == 0 {
			versions[i] = versions[i][rng.IntN(len(versions[i])):]
		}
	}
	cluster, dir := newCluster(t), t.TempDir()
	attempts := 1 + rng.IntN(3)
	for attempt := range attempts {
		src := &versionedSource{rng: rand.New(rand.NewPCG(rng.Uint64(), 0)), versions: versions[:len(versions)*(attempt+1)/attempts]}
		src.gate = grownSource(rng, nil, 0, 1).gate
		if rng.IntN(4) == 0 {
			dir = t.TempDir()
		}
		p, err := open(Options{Graph: parseVersioned(t, readingPipeline, src, nil), Cluster: cluster, StateDir: dir, Epoch: time.Millisecond, Parallelism: 1 + rng.IntN(3), Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Run(t.Context()); err != nil {
			t.Errorf("run %d of %d: %v", attempt+1, attempts, err)
		}
		p.Close()
	}
	table := map[string]string{}
	eachRecord(t, cluster, "out", false, func(key, value string, deleted bool) {
		had, ok := table[key]
		if deleted && !ok || ok && had == value {
			t.Errorf("%s: %q changes nothing", key, value)
		}
		if table[key] = value; deleted {
			delete(table, key)
		}
	})
	if want := lastVersion(versions); !maps.Equal(table, want) {
		t.Errorf("the topic holds %v\nwant %v", table, want)
	}
}

// lastVersion is the table that the last version holds.
func lastVersion(versions [][]memRow) map[string]string {
	table := map[string]string{}
	for _, r := range versions[len(versions)-1] {
		table[r.key] = fmt.Sprintf(`{"key":%q,"value":%d,"at":"1970-01-01T00:00:00Z"}`, r.key, r.value)
	}
	return table
}

// TestJoinWithReadings joins a stream with a table that is read whole. Rows wait until it has
// been read, so all of them meet the last version, whatever fails meanwhile.
func TestJoinWithReadings(t *testing.T) {
	t.Parallel()
	seed := testseed.Get(t)
	for round := range uint64(testseed.Size(2, 5)) {
		rng := rand.New(rand.NewPCG(seed, round))
		versions, clicks, want := make([][]memRow, 3), make([]memRow, 100), []string{}
		for i := range versions {
			for range 30 {
				versions[i] = append(versions[i], memRow{fmt.Sprint("k", rng.IntN(20)), rng.Int64N(50), 0})
			}
		}
		named := map[string]int64{}
		for _, r := range versions[2] {
			named[r.key] = r.value
		}
		for i := range clicks {
			clicks[i] = memRow{fmt.Sprint("k", rng.IntN(20)), int64(i), int64(10_000 + i)}
			if name, ok := named[clicks[i].key]; ok {
				want = append(want, fmt.Sprintf(`{"value":%d,"name":%d}`, i, name))
			}
		}
		slices.Sort(want)
		src := &versionedSource{rng: rng, versions: versions}
		src.gate = grownSource(rng, nil, 0, 1).gate
		cluster := newCluster(t)
		p, err := open(Options{Graph: parseVersioned(t, joinedReadings, src, &memSource{name: "clicks", splits: [][]memRow{clicks}, step: 7}),
			Cluster: cluster, StateDir: t.TempDir(), Parallelism: 2, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Run(t.Context()); err != nil {
			t.Error(err)
		}
		p.Close()
		var got []string
		eachRecord(t, cluster, "out", false, func(_, value string, _ bool) { got = append(got, value) })
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Fatalf("got %v\nwant %v", got, want)
		}
	}
}

const joinedReadings = `
pipeline: joined
sources:
  mem: {mem: {}, table: {key: key}}
  clicks: {clicks: {}, event_time: {field: at, out_of_order: 0s}}
operators:
  named: {from: {left: clicks, right: mem}, join: {on: key, prefix: mem_}}
  slim: {from: named, map: {value: value, name: mem_value}}
sinks:
  out: {from: slim, topic: out}
`

// parseVersioned reads a pipeline whose source `mem` is src, and `clicks` the stream.
func parseVersioned(t *testing.T, text string, src *versionedSource, clicks *memSource) *dsl.Graph {
	t.Helper()
	verbs := &connectors.Registry{}
	err := verbs.AddSource(&connectors.SourceSpec{Name: "clicks", Plan: func(connectors.SourceInput) (*connectors.SourcePlan, error) {
		return &connectors.SourcePlan{Schema: memSchema, Bounded: true, New: func(connectors.Env, []string) (connectors.Source, error) { return clicks, nil }}, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	err = verbs.AddSource(&connectors.SourceSpec{Name: "mem", Plan: func(connectors.SourceInput) (*connectors.SourcePlan, error) {
		return &connectors.SourcePlan{Schema: memSchema, Bounded: true, Whole: true,
			New: func(connectors.Env, []string) (connectors.Source, error) { return src, nil }}, nil
	}})
	if err == nil {
		err = verbs.AddSink(topic.SinkSpec)
	}
	if err != nil {
		t.Fatal(err)
	}
	g, err := dsl.Parse("test.yaml", []byte(text), dsl.Catalog{Connectors: verbs})
	if err != nil {
		t.Fatal(err)
	}
	return g
}
