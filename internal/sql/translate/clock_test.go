package translate

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// localBounds has conditions that a filter could follow while it compared local times as instants.
var localBounds = []string{
	"at::timestamp > localtimestamp",
	"at::timestamp <= now()::timestamp",
	"at::timestamp IN (localtimestamp)",
	"at::timestamp > ANY (ARRAY[localtimestamp])",
	"at::timestamp > localtimestamp - INTERVAL '1 hour'",
	"localtimestamp - at::timestamp < INTERVAL '1 hour'",
	"at::date + INTERVAL '26 hours' > localtimestamp",
	"at::timestamp > localtimestamp - INTERVAL '1 day'",
	"at::timestamp > localtimestamp - INTERVAL '1 month' + INTERVAL '29 days'",
	"at::timestamp + INTERVAL '1 day' > localtimestamp",
	"at::timestamp + INTERVAL '30 minutes' > localtimestamp",
	"(at + INTERVAL '1 hour')::timestamp > (now() - INTERVAL '30 minutes')::timestamp",
	"at AT TIME ZONE 'UTC' > localtimestamp",
	"coalesce(at::timestamp, '9999-01-01') > localtimestamp",
	"date_trunc('hour', at::timestamp) = date_trunc('hour', localtimestamp)",
	"at::timestamp >= date_trunc('day', localtimestamp)",
	"at::timestamp >= date_trunc('minute', localtimestamp - INTERVAL '1 day')",
	"at::timestamp >= date_bin('30 minutes', localtimestamp, '2020-01-01')",
	"at::timestamp >= current_date - INTERVAL '1 day'",
	"at::timestamp >= current_date + INTERVAL '150 minutes'",
	"at::date = (localtimestamp - INTERVAL '1 day')::date",
	"extract(year FROM at) = extract(year FROM localtimestamp)",
	"at > localtimestamp",
	"at < localtimestamp - INTERVAL '1 hour'",
	"at > localtimestamp - INTERVAL '1 day 30 minutes'",
	"localtimestamp - at < INTERVAL '1 hour'",
	"at >= date_trunc('hour', localtimestamp) - INTERVAL '1 hour'",
	"at >= date_trunc('day', localtimestamp) + INTERVAL '150 minutes'",
	"at >= date_trunc('month', localtimestamp - INTERVAL '1 month')",
	"at > localtimestamp::timestamptz - INTERVAL '1 hour'",
	"at > localtimestamp - INTERVAL '1 day'",
	"at > localtimestamp - INTERVAL '1 month' + INTERVAL '29 days'",
	"at >= date_trunc('day', localtimestamp)",
	"at >= date_bin('6 hours', localtimestamp, '2020-01-01')",
	"at >= current_date - INTERVAL '1 month'",
	"at >= current_date::timestamp",
	"localtimestamp > '2026-10-25 02:30'",
}

// A running query kept other rows than the same query at the prompt, whenever a local time of its filter was near a
// change of the offset.
func TestFilterFollowsLocalTime(t *testing.T) {
	for _, name := range []string{"Europe/Berlin", "Asia/Tokyo", "UTC", "Australia/Lord_Howe"}[:testseed.Size(2, 4)] {
		zone, err := calendar.Zone(name)
		must(t, err)
		_, first := time.Date(2026, 1, 1, 0, 0, 0, 0, zone).ZoneBounds()
		_, second := first.ZoneBounds()
		if first.IsZero() {
			first, second = time.Unix(1e9, 0).In(zone), time.Unix(2e9, 0).In(zone)
		}
		for _, sql := range localBounds {
			t.Run(name+" "+sql, func(t *testing.T) {
				checkLocalBound(t, sql, first)
				checkLocalBound(t, sql, second)
			})
		}
	}
}

// checkLocalBound compares the bounds of a condition with its value at the prompt, around a change and a day later.
func checkLocalBound(t *testing.T, sql string, change time.Time) {
	schema, err := columnar.ParseSchema("at: timestamp")
	must(t, err)
	var times []time.Time
	at := columnar.NewBuffer(schema.Columns[0].Type, 0)
	for _, hours := range []time.Duration{0, 24} {
		for minutes := time.Duration(-100); minutes <= 100; minutes += 20 {
			times = append(times, change.Add(hours*time.Hour+minutes*time.Minute))
			at.AppendInt64(times[len(times)-1].UnixMicro())
		}
	}
	rows := &columnar.Batch{Schema: schema, Rows: len(times)}
	rows.Cols = append(rows.Cols, at.Array())

	env, tree := parse(t, schema, sql)
	env.Zone, env.Clock = change.Location(), true
	options := expr.Options{Zone: env.Zone}
	compileBounds := func(env Env) []expr.ClockBound {
		v, err := env.Condition(tree)
		must(t, err)
		bounds, _, err := expr.CompileBounds(v.Code, schema, options)
		must(t, err)
		return bounds
	}
	steady := env // its zone is not UTC, but never changes its offset, so its code treats local times as instants
	steady.Zone, err = calendar.Zone("Asia/Tokyo")
	must(t, err)
	bounds := compileBounds(env)
	for i, b := range compileBounds(steady) {
		was, _ := b.FirstKept(change.UnixMicro())
		if is, _ := bounds[i].FirstKept(change.UnixMicro()); was != "" && is != was {
			t.Errorf("a rebuild does not know which old rows it can do without")
		}
	}

	floors := slices.Repeat([]int64{columnar.MinTime}, len(bounds))
	for i := 0; i < len(times); i += testseed.Size(7, 3) {
		now := times[i]
		env.Now = now
		v, err := env.Condition(tree)
		must(t, err)
		prompt, err := expr.Compile(v.Code, schema, options)
		must(t, err)
		want, _, err := prompt.New().Filter(rows, nil)
		must(t, err)
		var got []int32
		for row := range rows.Rows {
			got = append(got, int32(row))
		}
		for k, b := range bounds {
			values, _, err := b.Value.New().Run(rows)
			must(t, err)
			cutoff, err := b.Clock.New().At(now.UnixMicro())
			must(t, err)
			floor, err := b.Clock.New().At(now.Add(-b.Setback).UnixMicro())
			must(t, err)
			floors[k] = max(floors[k], min(floor, cutoff))
			if cutoff < floors[k] {
				t.Fatalf("at %v the cutoff has fallen among the deleted rows", now)
			}
			got = slices.DeleteFunc(got, func(row int32) bool { return columnar.Int64s(values)[row] < cutoff+b.Shift != b.Enters })
		}
		if !slices.Equal(got, want) {
			t.Fatalf("at %v the filter keeps the rows %v, and the prompt %v", now, got, want)
		}
	}
}
