package topic

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// written is a LogWriter that keeps what it is given, with "now" for the time of writing.
type written struct {
	partitions int32
	records    []string
	refuse     string // the value that the topic does not take
}

func (w *written) Partitions(string) (int32, error) { return w.partitions, nil }

func (w *written) Append(topic string, partition int32, ms int64, key, value []byte) error {
	k := "none"
	if key != nil {
		k = string(key)
	}
	if w.refuse != "" && string(value) == w.refuse {
		return fmt.Errorf("%w: it is refused", connectors.ErrRecordRefused)
	}
	at := "now"
	if time.Since(time.UnixMilli(ms)).Abs() > time.Minute {
		at = fmt.Sprint(ms)
	}
	w.records = append(w.records, fmt.Sprintf("%s/%d %s %s %s", topic, partition, at, k, value))
	return nil
}

func (w *written) AppendWithHeaders(topic string, partition int32, ms int64, key, value []byte, headers []client.Header) error {
	if err := w.Append(topic, partition, ms, key, value); err != nil {
		return err
	}
	for _, h := range headers {
		w.records[len(w.records)-1] += fmt.Sprintf(" %s=%s", h.Key, h.Value)
	}
	return nil
}

func sinkOf(t *testing.T, s *columnar.Schema, keys ...string) connectors.LogSink {
	t.Helper()
	in := connectors.SinkInput{Name: "out", Config: config("t", "earliest"), Format: connectors.Format{Name: "json"}, Schema: s}
	for _, k := range keys {
		in.Key = append(in.Key, spec.Value{Type: spec.String, Text: k})
	}
	plan, err := SinkSpec.Plan(in)
	if err != nil || plan.Topic != "t" || plan.Guarantee != connectors.ExactlyOnce {
		t.Fatalf("planned %+v, %v", plan, err)
	}
	sink, err := plan.Log(connectors.Env{})
	if err != nil {
		t.Fatal(err)
	}
	return sink
}

func rows(s *columnar.Schema, values ...[]any) *columnar.Batch {
	b := &columnar.Batch{Schema: s, Rows: len(values)}
	for i, c := range s.Columns {
		col := columnar.NewBuffer(c.Type, len(values))
		for _, v := range values {
			switch v := v[i].(type) {
			case nil:
				col.AppendNull()
			case int:
				col.AppendInt64(int64(v))
			case string:
				col.AppendString(v)
			case float64:
				col.AppendFloat64(v)
			}
		}
		b.Cols = append(b.Cols, col.Array())
	}
	return b
}

func TestSinkKeys(t *testing.T) {
	s := schema(t, "a:string|null", "n:int64")
	b := rows(s, []any{"x", 1}, []any{nil, 2}, []any{"skipped", 3}, []any{"y", 4})
	b.EventTime = []int64{1_999_999, -5, 0, 3_000_000} // the topic would delete such timestamps
	b = b.Select([]int32{0, 1, 3})
	at := func(key string) int32 { return record.Partition([]byte(key), 8) }
	for _, test := range []struct {
		keys []string
		want []string
	}{
		{[]string{"a"}, []string{
			fmt.Sprintf(`t/%d now x {"a":"x","n":1}`, at("x")), `t/0 now none {"a":null,"n":2}`, fmt.Sprintf(`t/%d now y {"a":"y","n":4}`, at("y")),
		}},
		{[]string{"n"}, []string{
			fmt.Sprintf(`t/%d now 1 {"a":"x","n":1}`, at("1")), fmt.Sprintf(`t/%d now 2 {"a":null,"n":2}`, at("2")), fmt.Sprintf(`t/%d now 4 {"a":"y","n":4}`, at("4")),
		}},
		{[]string{"n", "a"}, []string{
			fmt.Sprintf(`t/%d now [1,"x"] {"a":"x","n":1}`, at(`[1,"x"]`)), fmt.Sprintf(`t/%d now [2,null] {"a":null,"n":2}`, at(`[2,null]`)),
			fmt.Sprintf(`t/%d now [4,"y"] {"a":"y","n":4}`, at(`[4,"y"]`)),
		}},
	} {
		w := &written{partitions: 8}
		if err := sinkOf(t, s, test.keys...).Write(b, w, nil); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(w.records, test.want) {
			t.Errorf("key %v: wrote\n%s\nwant\n%s", test.keys, strings.Join(w.records, "\n"), strings.Join(test.want, "\n"))
		}
	}
}

func TestSinkWithoutKeys(t *testing.T) {
	s := schema(t, "f:float64")
	b := rows(s, []any{1.5}, []any{0.0}, []any{2.5})
	w, sink := &written{partitions: 2}, sinkOf(t, s)
	var bad []int32
	for range 3 {
		if err := sink.Write(b, w, func(row int32, err error) { bad = append(bad, row) }); err != nil {
			t.Fatal(err)
		}
	}
	var parts []string
	for _, r := range w.records {
		where, _, ok := strings.Cut(r, " now ")
		parts = append(parts, where)
		if !ok {
			t.Errorf("record %q has no timestamp of now", r)
		}
	}
	if got := strings.Join(parts, " "); got != "t/0 t/0 t/0 t/1 t/1 t/1 t/0 t/0 t/0" || len(bad) != 0 {
		t.Errorf("batches went to %s", got)
	}
}

func TestSinkRowErrors(t *testing.T) {
	s := schema(t, "f:float64", "at:timestamp")
	b := rows(s, []any{1.5, 0}, []any{1.5, int(1) << 62}, []any{2.5, 1})
	w := &written{partitions: 1}
	var bad []string
	err := sinkOf(t, s).Write(b, w, func(row int32, err error) { bad = append(bad, fmt.Sprint(row, " ", err)) })
	if err != nil || len(w.records) != 2 || !slices.Equal(bad, []string{"1 column at: a time outside of the years 0 to 9999"}) {
		t.Fatalf("wrote %v, bad %v, %v", w.records, bad, err)
	}
}

// A row that the topic never takes stopped the pipeline permanently.
func TestSinkReportsRefusedRows(t *testing.T) {
	s := schema(t, "n:int64")
	w := &written{partitions: 1, refuse: `{"n":2}`}
	var bad []int32
	err := sinkOf(t, s).Write(rows(s, []any{1}, []any{2}, []any{3}), w, func(row int32, err error) {
		if !errors.Is(err, connectors.ErrRecordRefused) {
			t.Error(err)
		}
		bad = append(bad, row)
	})
	if err != nil || len(w.records) != 2 || !slices.Equal(bad, []int32{1}) {
		t.Fatalf("wrote %v, bad %v, %v", w.records, bad, err)
	}
}

func TestSinkKeepsOrderAcrossChunks(t *testing.T) {
	s := schema(t, "n:int64", "at:timestamp")
	const at = `"at":"1970-01-01T00:00:00Z"}`
	var values [][]any
	var want []string
	var wantBad, bad []int32
	for row := range int32(5 * chunkRecords) {
		switch row % 101 {
		case 99:
			values, wantBad = append(values, []any{-1, 0}), append(wantBad, row)
		case 100:
			values, wantBad = append(values, []any{0, 1 << 62}), append(wantBad, row)
		default:
			values, want = append(values, []any{int(row), 0}), append(want, fmt.Sprintf(`t/0 now %d {"n":%[1]d,%s`, row, at))
		}
	}
	w := &written{partitions: 1, refuse: `{"n":-1,` + at}
	err := sinkOf(t, s, "n").Write(rows(s, values...), w, func(row int32, _ error) { bad = append(bad, row) })
	if err != nil || !slices.Equal(w.records, want) || !slices.Equal(bad, wantBad) {
		t.Fatalf("wrote %v, bad %v, %v", w.records, bad, err)
	}
}

// Results of last year's data were gone minutes after a run: Kafka deletes by the
// records' timestamps. A user who asks for event times is told which rows cannot be kept.
func TestEventTimesThatTheTopicKeeps(t *testing.T) {
	c := cluster(t)
	day := fmt.Sprint((24 * time.Hour).Milliseconds())
	err := client.New(c, client.Options{}).EnsureTopics(testwait.Context(t), client.TopicSpec{Name: "t", Partitions: 1, Configs: map[string]string{"retention.ms": day}})
	if err != nil {
		t.Fatal(err)
	}
	cfg := config("t", "earliest")
	cfg.Values["timestamp"] = spec.Value{Type: spec.Enum, Text: eventTime}
	plan, err := SinkSpec.Plan(connectors.SinkInput{Name: "out", Config: cfg, Format: connectors.Format{Name: "json"}, Schema: schema(t, "n:int64")})
	if err != nil {
		t.Fatal(err)
	}
	sink, err := plan.Log(connectors.Env{}.WithService(c))
	if err != nil {
		t.Fatal(err)
	}
	b := rows(schema(t, "n:int64"), []any{1}, []any{2}, []any{3})
	anHourAgo := time.Now().Add(-time.Hour).UnixMilli()
	b.EventTime = []int64{anHourAgo * 1000, time.Now().Add(-48 * time.Hour).UnixMicro(), time.Now().UnixMicro()}
	w := &written{partitions: 1}
	var bad []string
	if err := sink.Write(b, w, func(row int32, err error) { bad = append(bad, fmt.Sprint(row, " ", err)) }); err != nil {
		t.Fatal(err)
	}
	if want := []string{fmt.Sprintf(`t/0 %d none {"n":1}`, anHourAgo), `t/0 now none {"n":3}`}; !slices.Equal(w.records, want) {
		t.Errorf("wrote %v, want %v", w.records, want)
	}
	if len(bad) != 1 || !strings.HasPrefix(bad[0], "1 its event time") || !strings.Contains(bad[0], "retention.ms=86400000") {
		t.Errorf("row errors %q", bad)
	}
}

func TestSinkConformance(t *testing.T) {
	for _, keys := range [][]string{nil, {"n"}} {
		connectortest.TestLog(t, connectortest.Log{
			New: func(t *testing.T) connectors.LogSink { return sinkOf(t, connectortest.NumberSchema(), keys...) },
			Number: func(t *testing.T, key, value []byte) int {
				var n int
				if _, err := fmt.Sscanf(string(value), `{"n":%d}`, &n); err != nil {
					t.Fatal(err)
				}
				if keys != nil && string(key) != fmt.Sprint(n) {
					t.Fatalf("row %d has key %q", n, key)
				}
				return n
			},
		})
	}
}

func TestSinkHeaders(t *testing.T) {
	s := schema(t, "a:string|null", "n:int64")
	expression := func(text string) spec.Value {
		return spec.Value{Type: spec.Expr, Text: text, Locate: func(rune int) spec.Pos { return spec.Pos{File: "p.yaml", Line: 5, Col: rune + 1} }}
	}
	plan := func(headers ...spec.Entry) (*connectors.SinkPlan, error) {
		cfg := config("t", "earliest")
		cfg.Values["headers"] = spec.Value{Type: spec.ExprMap, Map: headers}
		return SinkSpec.Plan(connectors.SinkInput{Name: "out", Config: cfg, Format: connectors.Format{Name: "json"}, Schema: s})
	}
	p, err := plan(spec.Entry{Key: "trace", Value: expression("a")}, spec.Entry{Key: "left", Value: expression("100 % n")})
	if err != nil {
		t.Fatal(err)
	}
	sink, err := p.Log(connectors.Env{})
	if err != nil {
		t.Fatal(err)
	}
	w := &written{partitions: 1}
	var bad []string
	err = sink.Write(rows(s, []any{"x", 30}, []any{nil, 7}, []any{"", 0}, []any{"", 1}).Select([]int32{0, 1, 2}), w, func(row int32, err error) { bad = append(bad, fmt.Sprint(row, " ", err)) })
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{`t/0 now none {"a":"x","n":30} trace=x left=10`, `t/0 now none {"a":null,"n":7} left=2`}; !slices.Equal(w.records, want) {
		t.Errorf("wrote %q, not %q", w.records, want)
	}
	if want := []string{`2 header left: division by zero (in "100 % n" at character 5)`}; !slices.Equal(bad, want) {
		t.Errorf("row errors %q, not %q", bad, want)
	}
	_, err = plan(spec.Entry{Key: "trace", Value: expression("1 + m")}, spec.Entry{Key: "x", Value: expression("a + 1")})
	if err == nil || !strings.Contains(err.Error(), `p.yaml:5:5: unknown column "m"`) || !strings.Contains(err.Error(), "p.yaml:5:3: + is not defined") {
		t.Errorf("faults: %v", err)
	}
}
