package lifecycle

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/kafka/client"
)

// These cases of a gap are beyond the model: exactly what is written, what the status shows, and retention during a replay.

const earlyPerMinute = "aggregate: {by: [k], window: {tumbling: 1m, lateness: 0s}, emit: on_change, compute: {n: sum(v)}}"

// withoutKey returns an operator whose state does not fit that of the given one.
func withoutKey(operator string) string { return strings.Replace(operator, "by: [k], ", "", 1) }

func (m *meter) overview() engine.Overview {
	return must(engine.Observe("p").Overview(m.ctx, m.client.Cluster()))
}

// losses returns the texts of the losses in the status; those that Health shows end in "!".
func (m *meter) losses() (texts []string) {
	for _, l := range m.overview().Losses {
		if l.Serious.IsZero() {
			texts = append(texts, l.String())
		} else {
			texts = append(texts, l.String()+"!")
		}
	}
	return texts
}

func (m *meter) wantLosses(want ...string) {
	m.t.Helper()
	if got := m.losses(); !slices.Equal(got, want) {
		m.t.Errorf("the status shows the losses %q, want %q", got, want)
	}
}

// A rewind with --accept-gap wrote a final count of 6 again as 3. Now every result is whole, so there is no loss.
func TestRewindSparesFinalWindows(t *testing.T) {
	withMeter(t, perMinute, func(m *meter) {
		m.closeUntil(4)
		m.run()
		check(m.client.DeleteRecords(m.ctx, client.TopicPartition{Topic: "in"}, 9))
		m.policy.AcceptGap = true
		for range 2 { // the second finds the windows open again
			check(m.rewind(time.Time{}))
		}
		m.wantLosses()
		m.run()
		if got := strings.Join(m.results(), " "); got != "0:6 1:6 2:6 3:6 2:6 3:6" {
			t.Errorf("the results are %s", got)
		}
		if late := m.overview().Stats.Late; late != 0 {
			t.Errorf("%d rows of a spared window count as late", late)
		}
		m.wantLosses()
	})
}

// A rebuild deleted the final windows that retention had taken the input of.
func TestSweepSparesFinalWindows(t *testing.T) {
	withMeter(t, earlyPerMinute, func(m *meter) {
		m.closeUntil(4)
		m.run()
		check(m.client.DeleteRecords(m.ctx, client.TopicPartition{Topic: "in"}, 9))
		had := len(m.results())
		m.operator, m.policy.Rebuild = withoutKey(m.operator), []string{"op"}
		m.run()
		written := slices.Sorted(slices.Values(m.results()[had:]))
		if got := strings.Join(written, " "); got != "- - - 2:6 3:6 4:1" {
			t.Errorf("the refresh has written %s", got)
		}
		m.wantLosses("sink out is incomplete: its final results count only rows since 1999-12-31T00:02:00Z, because earlier windows could not be " +
			"computed again: records of source in are deleted (in/0 before offset 9)")
	})
}

// A later rewind ended the loss, although the partial window had become final, and was not written again.
func TestLossOfAFinalWindowStays(t *testing.T) {
	withMeter(t, earlyPerMinute, func(m *meter) {
		m.writeRows(4)
		m.run()
		m.operator, m.policy.Drop = withoutKey(m.operator), []string{"op"}
		m.run()
		m.policy.Drop = nil
		m.closeUntil(4)
		m.run()
		check(m.rewind(minute(3)))
		m.run()
		m.wantLosses("operator op is incomplete: its final results count only rows since 1999-12-31T00:01:00Z, because its state was dropped")
		check(m.rewind(time.Time{}))
		m.run()
		m.wantLosses()
	})
}

// The sum became null for good.
func TestColumnThatComesToAllowNullKeepsItsTotal(t *testing.T) {
	withMeter(t, total, func(m *meter) {
		m.writeUntil(2)
		m.run()
		m.trim(1)
		m.valueType, m.policy.Rebuild = "int64|null", []string{"all"}
		m.writeUntil(3)
		m.run()
		if results := m.results(); results[len(results)-1] != "18" {
			t.Errorf("the totals are %v", results)
		}
		m.wantLosses()
		m.valueType = "int64" // a group may have had only nulls
		if err := m.running(func() {}); !errors.As(err, new(*engine.StateLossError)) {
			t.Errorf("the run returned %v", err)
		}
	})
}

func TestLossOfDroppedStateEndsWithARebuild(t *testing.T) {
	withMeter(t, total, func(m *meter) {
		m.writeUntil(1)
		m.run()
		m.operator, m.policy.Drop = withoutKey(total), []string{"all"}
		m.run()
		m.wantLosses("operator op is incomplete: it counts only rows since 1999-12-31T00:00:51Z, because its state was dropped")
		m.policy = engine.StatePolicy{Rebuild: []string{"all"}}
		m.run()
		if results := m.results(); results[len(results)-2] != "6" {
			t.Errorf("the results are %v", results)
		}
		m.wantLosses()
	})
}

// A rebuild began at the start of the topic.
func TestRebuildGainsNoRowFromBeforeTheStart(t *testing.T) {
	withMeter(t, total, func(m *meter) {
		m.start = "latest"
		m.writeUntil(2)
		m.run()
		m.writeUntil(3)
		m.run()
		m.trim(1)
		m.operator, m.policy.Rebuild = withoutKey(total), []string{"op"}
		m.run()
		if got := strings.Join(m.results(), " "); got != "6 6 -" {
			t.Errorf("the results are %s", got)
		}
		m.wantLosses()
	})
}

// onMessage is a logger's handler that calls a function at the first message which contains a text.
type onMessage struct {
	slog.Handler
	text string
	do   func()
}

func (onMessage) Enabled(context.Context, slog.Level) bool { return true }

func (h onMessage) WithAttrs([]slog.Attr) slog.Handler { return h }

func (h onMessage) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, h.text) {
		h.do()
	}
	return nil
}

func TestRetentionDuringARebuildIsAGap(t *testing.T) {
	withMeter(t, total, func(m *meter) {
		m.writeUntil(2)
		m.run()
		m.operator, m.policy.Rebuild = withoutKey(total), []string{"op"}
		m.handler = onMessage{slog.DiscardHandler, "reading the input again", sync.OnceFunc(func() { m.trim(1) })}
		if err := m.running(func() {}); !errors.As(err, new(*engine.StateLossError)) || !strings.Contains(err.Error(), "in/0 before offset 6") {
			t.Errorf("the run returned %v", err)
		}
		m.operator = total
		m.writeUntil(3)
		m.run()
		if got := strings.Join(m.results(), " "); got != "12 18" {
			t.Errorf("with the previous file the totals are %s", got)
		}
	})
}

// Earlier releases recorded no inputs. Only the group's offsets show that one has read another topic.
func TestOffsetsOfAnotherTopicAreAFormerInput(t *testing.T) {
	withMeter(t, total, func(m *meter) {
		m.writeUntil(2)
		m.run()
		m.again(minute(1), "6 12")
		check(m.client.CreateTopics(m.ctx, client.TopicSpec{Name: "before", Partitions: 1}))
		check(m.client.CommitOffsets(m.ctx, client.GroupMeta{Group: "p", Generation: -1}, map[client.TopicPartition]client.Committed{{Topic: "before"}: {Offset: 5, Metadata: "v1 1"}}))
		for _, record := range m.readTopic("p.splits") {
			if key := strings.TrimPrefix(record.key, "0/"); strings.Contains(key, "provenance/") {
				check(m.producer.Append("p.splits", 0, time.Now().UnixMilli(), []byte(key), nil))
			}
		}
		check(m.producer.Flush(m.ctx))
		m.refused(minute(1), "the file no longer reads topic before")
	})
}
