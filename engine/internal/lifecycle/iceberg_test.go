package lifecycle

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/parquet"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/outbox"
	"github.com/millrace/millrace/internal/testkit/icebergtest"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/spec"
)

// startLake starts a server outside virtual time. That stands still while a connection is open, so none is kept.
func startLake(t *testing.T) *icebergtest.Server {
	lake := icebergtest.Start()
	t.Cleanup(lake.Close)
	lake.Config.SetKeepAlivesEnabled(false)
	return lake
}

// TestIceberg holds the laws for the real sink, on a catalog that loses some answers. It shrinks no scenario.
func TestIceberg(t *testing.T) {
	for seed := range testseed.Range(testseed.Size(1, 4)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			s, lake := drawUntied(seed), startLake(t)
			lake.Intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
				if r.Method == http.MethodPost && rand.N(10) == 0 {
					w.WriteHeader(http.StatusBadGateway)
					w = httptest.NewRecorder()
				}
				server.ServeHTTP(w, r)
			})
			for i := range s.pipeline.sinks {
				if k := &s.pipeline.sinks[i]; s.suitsIceberg(k.name) {
					k.connector, k.lake = "iceberg", lake
				}
			}
			if v := play(t, s); v != nil {
				t.Errorf("%s; repeat with -seed %d\n\n%v\n%s", v.symptom, seed, s, v.detail)
			}
		})
	}
}

// drawUntied returns a scenario that is played only once, since a second play would find the rows of the first.
func drawUntied(seed uint64) scenario {
	for from := []func(uint64) scenario{drawShared, draw, withRewinds(draw), draw}[seed%4]; ; seed += 1 << 32 {
		if s := from(seed); !s.pipeline.tied {
			return s
		}
	}
}

// suitsIceberg reports whether a sink has the same columns in every version of the file, and its table a key.
func (s scenario) suitsIceberg(sink string) bool {
	schemas := map[string]bool{}
	for i := range s.history {
		if n := s.pipelineAfter(i + 1).planned(sink); n != nil {
			if schemas[n.Inputs[0][0].Schema().String()] = true; n.Table != nil && len(n.Table.Key) == 0 {
				return false
			}
		}
	}
	return len(schemas) == 1
}

func (p pipeline) planned(name string) *dsl.Node {
	for _, n := range must(p.parse()).Nodes {
		if n.Name == name {
			return n
		}
	}
	return nil
}

// icebergMessages gives each row a key of its own, so that two rows of one key show.
func (s sink) icebergMessages(w *world) (all []message) {
	schema := w.current().planned(s.name).Schema
	json, _ := codec.Lookup("json")
	encoder := must(json.NewEncoder(schema, spec.Config{}))
	for _, f := range s.lake.Files(s.lake.Table("lake." + s.target).Current()) {
		for r := must(parquet.Format.OpenFile(f.File, schema, nil, spec.Config{})); ; {
			b, err := r.Read(1000, func(_ int64, err error) { check(err) })
			if err == io.EOF {
				break
			}
			for row := range must(b, err).Selected() {
				all = append(all, message{key: fmt.Sprint(len(all)), value: must(encoder.Encode(nil, b, row))})
			}
		}
	}
	return all
}

// mirrorSink is a further sink of outsideFile.
const mirrorSink, mirrorTable = "  mirror: {from: u, iceberg: {table: lake.u, create: true, roll: 100ms, %s}}\n", "lake.u"

var icebergEvents = []outsideEvent{
	{"restored catalog", "", func(w *outsideWorld) {
		backup := w.lake.Table(mirrorTable)
		w.advance()
		w.lake.SetTable(mirrorTable, backup)
	}},
	{"catalog restored from an old backup", "no longer in the outbox", func(w *outsideWorld) {
		backup := w.lake.Table(mirrorTable)
		for range 3 {
			w.advance()
			w.halt()
			time.Sleep(outbox.DefaultKeep)
		}
		w.lake.SetTable(mirrorTable, backup)
	}},
	{"dropped table", "was dropped or renamed", func(w *outsideWorld) { w.lake.SetTable(mirrorTable, nil) }},
	{"rollback", "was rolled back", func(w *outsideWorld) {
		earlier := w.lake.Table(mirrorTable).Refs
		w.advance()
		table := w.lake.Table(mirrorTable)
		table.Refs = earlier
		w.lake.SetTable(mirrorTable, table)
		w.advance()
	}},
}

// TestIcebergOutsideChanges holds law 10 for a mirror.
func TestIcebergOutsideChanges(t *testing.T) {
	common := slices.DeleteFunc(slices.Clone(outsideEvents), func(e outsideEvent) bool {
		return !slices.Contains([]string{"restored source", "restored log", "frozen worker"}, e.name)
	})
	events := slices.Concat(icebergEvents, common)
	playOutside(t, events[:testseed.Size(1, len(events))], 1, startLake)
}

func (w *outsideWorld) checkMirror() {
	var want []string
	for k, v := range w.db.rows("u") {
		want = append(want, fmt.Sprintf(`{"k":%d,"v":%d}`, k, v))
	}
	slices.Sort(want)
	if got := slices.Sorted(slices.Values(w.lake.Rows(mirrorTable))); !slices.Equal(got, want) {
		violated("a table differs from a fresh start", "the mirror has %v, want %v\n%s", got, want, w.halt())
	}
}
