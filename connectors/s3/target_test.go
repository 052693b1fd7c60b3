package s3

import (
	"encoding/json"
	"errors"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/operators/columnar"
)

const numberRows = "schema: {n: int64}"

func TestSinkConformance(t *testing.T) {
	for name, test := range map[string]struct {
		options string
		quirk   func(http.ResponseWriter, *http.Request) bool
	}{
		"one folder":            {"", nil},
		"folders":               {"partition_by: {k: n % 3}", nil},
		"ignores the condition": {"partition_by: {k: n % 2}", func(_ http.ResponseWriter, r *http.Request) bool { r.Header.Del("If-None-Match"); return false }},
		"refuses the condition": {"", func(w http.ResponseWriter, r *http.Request) bool {
			return r.Header.Get("If-None-Match") != "" && refuse(w, 501, "NotImplemented")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMock(t)
			var breaks atomic.Int32 // 1: a request fails; 2: its reply is lost
			m.on(func(w http.ResponseWriter, r *http.Request) bool {
				if test.quirk != nil && test.quirk(w, r) {
					return true
				}
				mode := breaks.Swap(0)
				if mode == 2 {
					m.serve(httptest.NewRecorder(), r)
				}
				return mode > 0 && refuse(w, 409, "ConditionalRequestConflict")
			})
			plan, err := sinktest.Plan(sinkSpec, numberRows, m.verb("out", test.options)+", format: json")
			if err != nil {
				t.Fatal(err)
			}
			connectortest.TestOutbox(t, connectortest.Remote{Plan: plan.Outbox, Deliveries: 30,
				Break: func(_ *testing.T, rng *rand.Rand) { breaks.Store(1 + rng.Int32N(2)) },
				Contents: func(t *testing.T) (numbers []int) {
					for key, content := range m.contents() {
						for line := range strings.Lines(string(content)) {
							var row struct{ N int }
							if err := json.Unmarshal([]byte(line), &row); err != nil {
								t.Fatalf("%s: %v", key, err)
							}
							numbers = append(numbers, row.N)
						}
					}
					return numbers
				}})
		})
	}
}

func TestALargeObjectIsOneConditionalPut(t *testing.T) {
	m := newMock(t)
	s := sinktest.Open(t, sinkSpec, connectors.Env{}, "schema: {s: string}", m.verb("out/", "")+", format: lines")
	row := sinktest.Rows(t, "s: string", `{"s":"`+strings.Repeat("x", 1<<20)+`"}`)
	d := sinktest.Delivery(slices.Repeat([]*columnar.Batch{row}, 17)...) // the library would send it in parts
	key := "out/" + d.ID() + ".txt"
	if _, err := sinktest.Deliver(t, s, d); err != nil || len(m.contents()[key]) != 17*(1<<20+1) {
		t.Fatalf("%v; the store has %v", err, slices.Collect(maps.Keys(m.contents())))
	}
	m.put(key, []byte("first"))
	if _, err := sinktest.Deliver(t, s, d); err != nil || string(m.contents()[key]) != "first" {
		t.Errorf("a repeat gives %v, or replaces the object", err)
	}
	if got := m.seen(""); !slices.Equal(got, slices.Repeat([]string{"PUT /lake/" + key + " "}, 2)) {
		t.Errorf("the requests were %q", got)
	}
}

func TestARetryContinuesAtTheFolderThatFailed(t *testing.T) {
	m := newMock(t)
	var puts atomic.Int32
	m.on(func(w http.ResponseWriter, _ *http.Request) bool {
		return puts.Add(1)%2 == 0 && refuse(w, 409, "OperationAborted")
	})
	s := sinktest.Open(t, sinkSpec, connectors.Env{}, "schema: {x: float64, k: string}", m.verb("", "partition_by: {k: k}")+", format: json")
	b := sinktest.Rows(t, "x: float64, k: string, folder: string", `{"x":1,"k":"c","folder":"k=c/"}`, `{"x":"NaN","k":"a","folder":"k=a/"}`,
		`{"x":2,"k":"b","folder":"k=b/"}`, `{"x":3,"k":"d","folder":"k=d/"}`)
	d := sinktest.Delivery(b)
	rejected, err := sinktest.Deliver(t, s, d)
	for attempts := 1; errors.Is(err, connectors.ErrTransient) && attempts < 3; attempts++ {
		rejected, err = sinktest.Deliver(t, s, d)
	}
	objects := m.contents()
	if err != nil || len(objects) != 3 || string(objects["k=b/"+d.ID()+".json"]) != "{\"x\":2}\n" || len(rejected) != 1 || !strings.HasPrefix(rejected[0], "0/1: ") {
		t.Errorf("%v, with the rejections %q and the objects %q", err, rejected, objects)
	}
}
