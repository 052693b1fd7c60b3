package engine

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// A tick is a trade, a quote and a request with points, all at once. Each symbol has a partition.
type tick struct {
	Symbol string    `json:"symbol"`
	Price  float64   `json:"price"`
	Size   int       `json:"size"`
	At     time.Time `json:"at"`
}

var tickSymbols = []string{"ACME", "BOLT", "CORK"}

// TestRecipesForTimeSeries runs the blocks of the page as they stand, on a backlog.
func TestRecipesForTimeSeries(t *testing.T) {
	page, err := os.ReadFile("../docs/guide/recipes.md")
	noError(t, err)
	_, section, _ := strings.Cut(string(page), "## Recipes for time series")
	files, options := map[string]string{}, dsl.Options{}
	for _, block := range regexp.MustCompile("(?s)```yaml\n(pipeline: (\\w+).*?)```").FindAllStringSubmatch(section, -1) {
		g, err := dsl.Parse("recipes.md", []byte(block[1]), dsl.Catalog{})
		noError(t, err)
		if warnings := dsl.Lint(g); len(warnings) > 0 {
			t.Errorf("%v\n%s", warnings, block[1])
		}
		files[block[2]], options = block[1], g.Options
	}
	rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
	trades, quotes := randomTicks(rng), randomTicks(rng)
	var later [][]tick // whose points close the last peaks
	for _, symbol := range tickSymbols {
		at := liveStart.Add(4 * time.Hour)
		later = append(later, []tick{{Symbol: symbol, At: at}, {symbol, 1, 1, at}})
	}
	answers := map[string]struct {
		columns string
		rows    []string
	}{
		"candles":  {"symbol window_start open high low close volume", candlesOf(trades)},
		"quoted":   {"symbol at price bid", quotedTrades(trades, quotes)},
		"averages": {"symbol at sma ema", averagesOf(trades)},
		"points":   {"service metric value at", pointsOf(slices.Concat(trades, later))},
		"peaks":    {"service metric window_start points peak", peaksOf(trades)},
	}
	if len(files) != len(answers) {
		t.Fatalf("the page has %d pipelines, want %d", len(files), len(answers))
	}
	withClockAt(t, vfstest.NewMem(), liveStart.Sub(virtualStart)+4*time.Hour, func(s *site) {
		s.tune = func(o *Options) { o.Graph.Options = options }
		s.sendTicks("trades", trades, func(k tick) any { return k })
		s.sendTicks("quotes", quotes, func(k tick) any { return map[string]any{"symbol": k.Symbol, "bid": k.Price, "at": k.At} })
		s.sendTicks("otlp_metrics", trades, otlpRequest)
		for _, name := range slices.Backward(slices.Sorted(maps.Keys(files))) { // points before peaks
			w := s.start(files[name], Options{})
			time.Sleep(time.Minute)
			defer func() { s.must(w.stop()) }()
		}
		s.sendTicks("otlp_metrics", later, otlpRequest)
		time.Sleep(15 * time.Minute) // the clock fills the last candles
		for topic, a := range answers {
			answer := func([]shopEvent, time.Time) []string { return a.rows }
			r := recipeRun{site: s, topic: topic, recipe: recipe{columns: a.columns, answer: answer, stream: true}}
			r.check()
		}
	})
}

// randomTicks returns the ticks of each symbol in the order of time, with pauses of some minutes.
func randomTicks(rng *rand.Rand) (ticks [][]tick) {
	for _, symbol := range tickSymbols {
		var series []tick
		at := liveStart
		for range 90 {
			at = at.Add(time.Duration(1+rng.IntN(20)) * time.Second)
			if rng.IntN(30) == 0 {
				at = at.Add(time.Duration(1+rng.IntN(13)) * time.Minute)
			}
			series = append(series, tick{symbol, float64(100 + rng.IntN(20)), 1 + rng.IntN(9), at})
		}
		ticks = append(ticks, series)
	}
	return ticks
}

func (s *site) sendTicks(topic string, ticks [][]tick, encode func(tick) any) {
	s.must(s.client.EnsureTopics(s.t.Context(), client.TopicSpec{Name: topic, Partitions: int32(len(ticks))}))
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for partition, series := range ticks {
		for _, k := range series {
			value, err := json.Marshal(encode(k))
			s.must(err)
			s.must(p.Append(topic, int32(partition), time.Now().UnixMilli(), nil, value))
		}
	}
	s.must(p.Flush(s.t.Context()))
}

// otlpRequest has a histogram, and for a trade also its price as a gauge and its size as a sum.
func otlpRequest(k tick) any {
	metric := func(name, kind, value string) string {
		return fmt.Sprintf(`{"name": %q, %q: {"dataPoints": [{"timeUnixNano": "%d", %s}]}}`, name, kind, k.At.UnixNano(), value)
	}
	metrics := metric("latency", "histogram", `"count": "3"`)
	if k.Size > 0 {
		metrics += "," + metric("price", "gauge", fmt.Sprint(`"asDouble": `, k.Price)) + "," + metric("size", "sum", fmt.Sprintf(`"asInt": "%d"`, k.Size))
	}
	const attributes = `[{"key": "pid", "value": {"intValue": "7"}}, {"key": "service.name", "value": {"stringValue": %q}}]`
	return json.RawMessage(fmt.Sprintf(`{"resourceMetrics": [{"resource": {"attributes": `+attributes+`}, "scopeMetrics": [{"scope": {}}, {"metrics": [%s]}]}]}`, k.Symbol, metrics))
}

// A candle sums up the ticks of a minute.
type candle struct {
	open, high, low, close float64
	ticks, volume, largest int
}

func minutesOf(series []tick) map[time.Time]candle {
	minutes := map[time.Time]candle{}
	for _, k := range series {
		c, begun := minutes[k.At.Truncate(time.Minute)]
		if !begun {
			c = candle{open: k.Price, low: k.Price}
		}
		minutes[k.At.Truncate(time.Minute)] = candle{c.open, max(c.high, k.Price), min(c.low, k.Price), k.Price, c.ticks + 1, c.volume + k.Size, max(c.largest, k.Size)}
	}
	return minutes
}

func candlesOf(trades [][]tick) (rows []string) {
	for i, series := range trades {
		minutes := minutesOf(series)
		for minute, c := range minutes {
			rows = append(rows, answerRow(tickSymbols[i], minute, c.open, c.high, c.low, c.close, c.volume))
			for range 10 {
				minute = minute.Add(time.Minute)
				if minutes[minute].ticks > 0 {
					break
				}
				rows = append(rows, answerRow(tickSymbols[i], minute, c.close, c.close, c.close, c.close, 0))
			}
		}
	}
	return rows
}

func quotedTrades(trades, quotes [][]tick) (rows []string) {
	for i, series := range trades {
		for _, k := range series {
			var bid any
			for _, q := range quotes[i] {
				if !q.At.After(k.At) {
					bid = q.Price
				}
			}
			rows = append(rows, answerRow(k.Symbol, k.At, k.Price, bid))
		}
	}
	return rows
}

func averagesOf(trades [][]tick) (rows []string) {
	for _, series := range trades {
		for i, k := range series {
			last20, last64 := series[max(0, i-19):i+1], series[max(0, i-63):i+1]
			sum, ema := 0.0, last64[0].Price
			for _, p := range last20 {
				sum += p.Price
			}
			for _, p := range last64 {
				ema += 0.2 * (p.Price - ema)
			}
			rows = append(rows, answerRow(k.Symbol, k.At, sum/float64(len(last20)), ema))
		}
	}
	return rows
}

func pointsOf(trades [][]tick) (rows []string) {
	for _, k := range slices.Concat(trades...) {
		if k.Size > 0 {
			rows = append(rows, answerRow(k.Symbol, "price", k.Price, k.At), answerRow(k.Symbol, "size", k.Size, k.At))
		}
	}
	return rows
}

func peaksOf(trades [][]tick) (rows []string) {
	for i, series := range trades {
		for minute, c := range minutesOf(series) {
			rows = append(rows, answerRow(tickSymbols[i], "price", minute, c.ticks, c.high), answerRow(tickSymbols[i], "size", minute, c.ticks, c.largest))
		}
	}
	return rows
}
