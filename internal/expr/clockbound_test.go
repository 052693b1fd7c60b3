package expr

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/operators/columnar"
)

// boundRows returns a row for every half hour of 80 days.
func boundRows(t *testing.T, from time.Time) *columnar.Batch {
	schema, err := columnar.ParseSchema("{at: timestamp, day: date, n: int64}")
	if err != nil {
		t.Fatal(err)
	}
	b := &columnar.Batch{Schema: schema, Rows: 80 * 48}
	for c, column := range schema.Columns {
		buf := columnar.NewBuffer(column.Type, b.Rows)
		for i := range b.Rows {
			at := from.Add(time.Duration(i) * 30 * time.Minute)
			buf.AppendInt64([]int64{at.UnixMicro(), at.Truncate(24 * time.Hour).UnixMilli(), int64(i % 5)}[c])
		}
		b.Cols = append(b.Cols, buf.Array())
	}
	return b
}

// The bounds select what the condition does with a constant in place of now(), through the ends of months and of
// summer and winter time. No cutoff falls further than its Setback allows.
func TestBoundsEqualTheirCondition(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Skip(err)
	}
	for _, text := range []string{
		`at > now() - duration("7d")`, `at + duration("1h") >= now()`, `n > 1 and now() >= at && n < 4 and now() < at + duration("2d")`,
		`day >= date(now()) - 30`, `date(at) == date(now())`, `at >= truncate(now(), "1mo")`, `at > add_months(now(), -1)`,
		`at <= add_months(now() - duration("1h"), 1)`, `day > add_months(date(now()), -1)`, `now() - at < duration("90m")`,
		`at - now() >= duration("1d")`, `date(now()) - day <= n`, `at > now() - duration("1h") * n`, `day < now()`, `at >= date(now()) - 1`,
		`now() - day < duration("36h")`, `at < date(now()) + duration("9h")`, `at <= now() < at + duration("3h")`,
		`unix(now(), "s") - unix(at, "s") <= 3600`, `year(at) == year(now())`, `date(now()) < "2026-03-30"`,
		`duration("1h") + now() > at`, `date(at, "Asia/Tokyo") == date(now(), "Asia/Tokyo")`, `at >= truncate(now(), "1h")`,
		`int(now() - at) < 3600000000`, `at > add_days(now(), -1)`, `at < add_days(add_months(now(), -1), 2)`,
	} {
		for _, month := range []time.Month{time.March, time.October} {
			checkBounds(t, text, Options{Zone: zone}, time.Date(2026, month, 24, 0, 0, 0, 0, time.UTC))
		}
	}
}

func checkBounds(t *testing.T, text string, opts Options, start time.Time) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
	}
	rows := boundRows(t, start.AddDate(0, 0, -35))
	bounds, others, err := CompileBounds(text, rows.Schema, opts)
	must(err)
	floors := slices.Repeat([]int64{columnar.MinTime}, len(bounds))
	for now := start; now.Before(start.AddDate(0, 0, 10)); now = now.Add(time.Duration(testseed.Size(23, 5)) * 30 * time.Minute) {
		got, _, err := others.New().Filter(rows, nil)
		must(err)
		for k, b := range bounds {
			values, _, err := b.Value.New().Run(rows)
			must(err)
			cutoff, err := b.Clock.New().At(now.UnixMicro())
			must(err)
			floor, err := b.Clock.New().At(now.Add(-b.Setback).UnixMicro())
			must(err)
			if floors[k] = max(floors[k], floor); cutoff < floors[k] {
				t.Fatalf("%s: at %v the cutoff has fallen too far", text, now)
			}
			got = slices.DeleteFunc(got, func(i int32) bool { return columnar.Int64s(values)[i] < cutoff+b.Shift != b.Enters })
		}
		plain, err := Compile(strings.ReplaceAll(text, "now()", fmt.Sprintf("timestamp(%q)", now.Format(time.RFC3339))), rows.Schema, opts)
		must(err)
		want, _, err := plain.New().Filter(rows, nil)
		must(err)
		if !slices.Equal(got, want) {
			t.Fatalf("%s: at %v the bounds keep %d rows, and the condition %d", text, now, len(got), len(want))
		}
	}
}

func TestOtherUsesOfTheClockAreRefused(t *testing.T) {
	schema := boundRows(t, time.Unix(0, 0)).Schema
	for want, texts := range map[string][]string{
		"a term of and":         {`n > 1 or at > now()`, `not (at > now())`, `at != now()`, `let t = now(); at > t`, `any([1], now() > at)`},
		"only once":             {`now() - at < now() - day`},
		"only be shifted":       {`hour(now()) > n`, `at > max(now(), at)`, `abs(now() - at) < duration("1h")`, `day > date(string(now()))`, `day > date(date("2026-01-01") - int(now()))`},
		"only constants":        {`at > add_months(now(), n)`},
		"can be compared only":  {`string(now()) > "2026"`, `unix(now(), "s") > 1.5`},
		"cannot be computed":    {`at > add_months(now(), -100000)`, `at > add_months(now(), int(nil))`},
		`unknown column "when"`: {`when > now()`},
	} {
		for _, text := range texts {
			if _, _, err := CompileBounds(text, schema, Options{}); !ReadsClock(text) || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: %v, want %q", text, err, want)
			}
		}
	}
	if ReadsClock(`now == "now()"`) {
		t.Error("a column or a text counts as the clock")
	}
}
