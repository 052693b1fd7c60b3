package outbox

import (
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/kafka/client"
)

func TestAdvance(t *testing.T) {
	type progress = committed.OutboxProgress
	rows := func(n int64) committed.Tally { return committed.Tally{Rows: n, Bytes: 10 * n} }
	const now = 5000
	open := progress{Done: 4, To: 6, End: 9, Open: rows(2), Waiting: rows(7), SinceMs: 4500, Kept: 4}
	for name, c := range map[string]struct {
		at    progress
		news  partitionEvents
		hurry bool
		want  progress
	}{
		"markers and aborted rows open nothing": {news: partitionEvents{end: 9}, hurry: true},
		"a few rows wait":                       {news: partitionEvents{written: rows(2), end: 3}, want: progress{End: 3, Waiting: rows(2), SinceMs: now}},
		"more rows keep the age of the first": {
			at: progress{End: 3, Waiting: rows(2), SinceMs: 4001}, news: partitionEvents{written: rows(1), end: 8}, want: progress{End: 8, Waiting: rows(3), SinceMs: 4001},
		},
		"old rows open a delivery":                 {at: progress{End: 3, Waiting: rows(2), SinceMs: 4000}, want: progress{To: 3, End: 3, Open: rows(2)}},
		"and rows from before the clock went back": {at: progress{End: 3, Waiting: rows(2), SinceMs: now + 1}, want: progress{To: 3, End: 3, Open: rows(2)}},
		"no trim waits for that clock":             {at: progress{KeptMs: 100 * now}, want: progress{KeptMs: now}},
		"so does a hurry":                          {news: partitionEvents{written: rows(2), end: 3}, hurry: true, want: progress{To: 3, End: 3, Open: rows(2)}},
		"and the limit on rows":                    {news: partitionEvents{written: rows(5), end: 3}, want: progress{To: 3, End: 3, Open: rows(5)}},
		"and the limit on bytes":                   {news: partitionEvents{written: committed.Tally{Rows: 1, Bytes: 80}, end: 2}, want: progress{To: 2, End: 2, Open: committed.Tally{Rows: 1, Bytes: 80}}},
		"too many wait for a cut":                  {news: partitionEvents{written: rows(6), end: 3}, hurry: true, want: progress{End: 3, Waiting: rows(6), SinceMs: now}},
		"one delivery at a time":                   {at: open, news: partitionEvents{boundary: &boundary{6, 7, rows(4), 4700}}, hurry: true, want: open},
		"an outdated cut is no cut":                {at: open, news: partitionEvents{delivered: true, boundary: &boundary{4, 6, rows(2), 4500}}, want: progress{Done: 6, To: 6, End: 9, Waiting: rows(7), SinceMs: 4500, Kept: 4}},
		"a completion opens the next, and the rest is younger": {
			at: open, news: partitionEvents{delivered: true, boundary: &boundary{6, 7, rows(4), 4700}},
			want: progress{Done: 6, To: 7, End: 9, Open: rows(4), Waiting: rows(3), SinceMs: 4700, Kept: 4},
		},
		"the next trim ends at the completion": {
			at: progress{Done: 4, To: 6, End: 6, Open: rows(2), Kept: 2, KeptMs: 1}, news: partitionEvents{trimmed: 2},
			want: progress{Done: 4, To: 6, End: 6, Open: rows(2), Kept: 4, KeptMs: now},
		},
		"a cut has rows that no epoch has counted": {
			at: progress{End: 9, Waiting: rows(1)}, news: partitionEvents{boundary: &boundary{0, 7, rows(4), 4700}}, want: progress{To: 7, End: 9, Open: rows(4), SinceMs: 4700},
		},
	} {
		l := limits{OutboxPlan: &connectors.OutboxPlan{MaxRows: 5, MaxBytes: 80, Every: time.Second}}
		if got := l.advance(c.at, c.news, time.UnixMilli(now), c.hurry); got != c.want {
			t.Errorf("%s:\n got %+v\nwant %+v", name, got, c.want)
		}
	}
}

type idleWriter struct{ committed.Writer }

func (idleWriter) EndOffset(client.TopicPartition) int64 { return 0 }

// Its target may already have it under the ID without a nonce.
func TestOpenDeliveryOfAnEarlierReleaseKeepsItsID(t *testing.T) {
	p := &partition{box: &box{limits: limits{OutboxPlan: &connectors.OutboxPlan{}}}, at: committed.OutboxProgress{Done: 4, To: 6, End: 9}}
	d := connectors.Delivery{From: 4, Nonce: p.next(idleWriter{}, true).Nonce}
	if want := d.UID.String() + "-0-000000000004"; d.ID() != want {
		t.Errorf("the ID is %s, want %s", d.ID(), want)
	}
	if p.completing = true; p.next(idleWriter{}, true).Nonce == "" {
		t.Error("the next delivery has no nonce")
	}
}
