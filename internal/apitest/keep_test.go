package apitest_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/dsl"
)

// ema adds an exponential moving average, as in the guide.
func init() {
	type config struct{ Alpha float64 }
	type quote struct{ Price float64 }
	type level struct {
		Value float64
		Known bool
	}
	type average struct{ EMA float64 }
	millrace.Keyed("ema", func(c config) millrace.Process[quote, level, average] {
		return millrace.Process[quote, level, average]{Row: func(k *millrace.Key[level, average], q quote) error {
			if !k.State.Known {
				k.State = level{q.Price, true}
			}
			k.State.Value += c.Alpha * (q.Price - k.State.Value)
			k.Emit(average{k.State.Value})
			return nil
		}}
	})
}

const keepYAML = `
pipeline: kept
options: {state_partitions: 1}
sources: {in: {file: %q, format: json, schema: {symbol: string, price: float64, at: timestamp, venue: string%s}%s}}
operators:
  smooth: {from: in, ema: {by: {name: upper(symbol)}, keep: %t, alpha: 0.5, expire: never}}
  chosen: {from: smooth, map: {%s}}
sinks: {out: {from: chosen, file: %q}}`

const keepEventTime = ", event_time: {field: at, out_of_order: 0s}"

func TestKeepReadsOnlyWhatIsNeeded(t *testing.T) {
	text := fmt.Sprintf(keepYAML, "in.jsonl", ", size: int64", keepEventTime, true, "ema: ema, size: size", "out.jsonl")
	g, err := dsl.Parse("kept.yaml", []byte(text), dsl.Catalog{})
	must(err)
	if got, want := g.Nodes[0].Want, []string{"symbol", "price", "at", "size"}; !slices.Equal(got, want) {
		t.Errorf("the source decodes %q, want %q", got, want)
	}
}

// Each run reads one more row of a growing file. With event time, that row still waits in state when the run ends, so the
// next version writes its result.
func TestKeepAcrossEdits(t *testing.T) {
	type edit struct {
		keep          bool
		added, chosen string
		want          string
	}
	for name, c := range map[string]struct {
		eventTime string
		edits     []edit
	}{
		"without event time": {"", []edit{
			{false, "", "ema: ema", `{"ema":16}`},
			{true, "", "ema: ema, venue: venue", `{"ema":24,"venue":"v2"}`},
			{true, ", size: int64", "ema: ema, size: size", `{"ema":36,"size":3}`},
			{false, "", "ema: ema", `{"ema":50}`},
		}},
		"with event time": {keepEventTime, []edit{
			{false, "", "ema: ema", "<nil>"},
			{true, "", "ema: ema, price: price, name: name", `{"ema":16,"price":16,"name":"A"}`},
			{true, ", size: int64", "ema: ema, price: price", `{"ema":24,"price":32}`},
			{true, "", "ema: ema, venue: venue", "stored without the column venue of type string, which is needed now; run with --rebuild-state smooth"},
			{false, "", "ema: ema", `{"ema":36}` + "\n" + `{"ema":50}`},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			in, input := filepath.Join(dir, "in.jsonl"), ""
			for i, e := range c.edits {
				input += fmt.Sprintf(`{"symbol": "a", "price": %d, "venue": "v%d", "size": %[2]d, "at": "2026-01-01T00:00:0%[2]dZ"}`+"\n", 16*(i+1), i+1)
				must(os.WriteFile(in, []byte(input), 0o600))
				out := filepath.Join(dir, fmt.Sprint(i, ".jsonl"))
				p, err := millrace.Open(fmt.Sprintf(keepYAML, in, e.added, c.eventTime, e.keep, e.chosen, out),
					millrace.Data(filepath.Join(dir, "data")), millrace.Logger(slog.New(slog.DiscardHandler)))
				if err == nil {
					err = p.Run(t.Context())
					must(p.Close())
				}
				if written, _ := os.ReadFile(out); !strings.Contains(fmt.Sprint(string(written), err), e.want) {
					t.Fatalf("run %d wrote %s, %v; want %s", i+1, written, err, e.want)
				}
			}
		})
	}
}
