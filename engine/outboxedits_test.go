package engine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// stopWithRows runs the pipeline until it has delivered 1, and stops it while 2 and 3 wait.
func (s *site) stopWithRows(r *remote) {
	s.t.Helper()
	w := s.start(remoteFile(""), Options{})
	s.add(1)
	s.expectRows(r, 1)
	s.must(w.stop())
	s.stopInOutage(r, remoteFile(""), 2, 2, 3)
}

// stopInOutage runs a file over new values until that many rows wait.
func (s *site) stopInOutage(r *remote, file string, waiting int64, values ...int) {
	r.fail(errDown)
	s.opened = func(p *Pipeline) { p.shard.Deliveries.Grace = time.Millisecond }
	w := s.start(file, Options{})
	s.add(values...)
	s.awaitBacklog(w, waiting)
	s.must(w.stop())
	s.opened = nil
	r.fail(nil)
}

func TestEditsWhileRowsWait(t *testing.T) {
	file := remoteFile("")
	for name, edit := range map[string]struct{ file, why string }{
		"target":  {remoteFile("target: other"), "its target has changed"},
		"verb":    {strings.Replace(file, "remote: {}", "topic: copy", 1), "its target has changed"},
		"layout":  {remoteFile("layout: other"), "the settings that lay out its rows have changed"},
		"writers": {remoteFile("writers: 2"), "writers has changed from 1 to 2"},
		"columns": {strings.Replace(file, "v: int64", "v: float64", 1), "its columns or its key have changed"},
		"key":     {strings.Replace(file, "from: s,", "from: s, key: v,", 1), "its columns or its key have changed"},
		"name":    {strings.Replace(file, "  o:", "  n:", 1), "the file no longer has it; if it has another name now, give that sink `was: o`"},
	} {
		t.Run(name, func(t *testing.T) {
			inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
				s.stopWithRows(r)
				err := s.refused(edit.file, Options{}, "2 rows wait for delivery, and "+edit.why, "--drop-state o")
				if !errors.As(err, new(*StateLossError)) {
					t.Errorf("the refusal is a %T", err)
				}
				w := s.start(edit.file, Options{State: &StatePolicy{Drop: []string{"o"}}})
				s.await(w, StatusRunning)
				s.must(w.stop())
				s.expectLosses("o discarded 2")

				// The rows are gone for good, also for the first version.
				s.start(file, Options{})
				s.add(4)
				s.expectRows(r, 1, 4)
				if len(r.uids) != 2 {
					t.Errorf("the deliveries had the UIDs %v", r.uids)
				}
			})
		})
	}
}

func TestEditsThatKeepWaitingRows(t *testing.T) {
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		s.stopWithRows(r)
		renamed := strings.Replace(remoteFile("url: other, rows: 1, every: 1ms"), "  o: {", "  n: {was: o, ", 1)
		w := s.start(renamed, Options{State: &StatePolicy{Drop: []string{AllOperators}}}) // which only permits
		s.add(4)
		s.expectRows(r, 1, 2, 3, 4)
		s.must(w.stop())
		w = s.start(strings.Replace(renamed, "was: o, ", "", 1), Options{})
		s.add(5)
		s.expectRows(r, 1, 2, 3, 4, 5)
		s.must(w.stop())
		if len(r.uids) != 1 {
			t.Errorf("the deliveries had the UIDs %v", r.uids)
		}
	})
}

func TestOutboxLosesRows(t *testing.T) {
	remove := func(s *site) { s.must(s.client.DeleteTopics(s.t.Context(), outboxPartition.Topic)) }
	for why, lose := range map[string]func(*site){
		"topic p.outbox.o was deleted;": remove,
		"was deleted and created again": func(s *site) {
			remove(s)
			s.must(s.client.EnsureTopics(s.t.Context(), client.TopicSpec{Name: outboxPartition.Topic, Configs: map[string]string{"retention.ms": "-1"}}))
		},
		"offsets 2 to 2 of p.outbox.o/0 are gone": func(s *site) { s.must(s.client.DeleteRecords(s.t.Context(), outboxPartition, 3)) },
	} {
		t.Run(why, func(t *testing.T) {
			inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
				s.stopWithRows(r)
				lose(s)
				_ = s.refused(remoteFile(""), Options{}, why, "--drop-state o")
				w := s.start(remoteFile(""), Options{State: &StatePolicy{Drop: []string{"o"}}})
				s.add(4)
				s.expectRows(r, 1, 4)
				s.must(w.stop())

				remove(s) // no row waits, so nothing is lost
				s.start(remoteFile(""), Options{})
				s.add(5)
				s.expectRows(r, 1, 4, 5)
				s.expectLosses("o discarded 2")
			})
		})
	}
}

func TestOutboxLosesRowsInARun(t *testing.T) {
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		r.fail(errDown)
		w := s.start(remoteFile(""), Options{})
		s.add(1)
		s.awaitBacklog(w, 1)
		s.must(s.client.DeleteRecords(t.Context(), outboxPartition, 1))
		r.fail(nil)
		if err := w.wait(); !strings.Contains(fmt.Sprint(err), "offsets 0 to 0 are gone") || !strings.Contains(fmt.Sprint(err), "--drop-state o") {
			t.Fatalf("the run ends with %v", err)
		}
	})
}

// remoteTableFile keeps the highest value of each last digit, and sends those that pass a filter.
func remoteTableFile(filter, settings string) string {
	return `pipeline: p
options: {epoch_max: 10ms}
sources: {s: {topic: in, schema: {v: int64}}}
operators:
  keyed: {from: s, map: {k: v % 10, v: v}}
  t: {from: keyed, aggregate: {by: [k], compute: {top: max(v)}}}
  some: {from: t, filter: ` + filter + `}
sinks: {o: {from: some, remote: {` + settings + `}}}`
}

func (s *site) expectTable(r *remote, want ...string) {
	s.t.Helper()
	testwait.Until(s.t, fmt.Sprint("the table ", want), func() bool { return slices.Equal(r.latest(), want) })
}

func TestTableThroughAnOutbox(t *testing.T) {
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		w := s.start(remoteTableFile("top < 30", ""), Options{})
		s.add(1, 2, 4)
		s.expectTable(r, "1 1", "2 2", "4 4")
		s.add(21, 32)
		s.expectTable(r, "1 21", "4 4")
		s.must(w.stop())

		// A refresh follows the rows that wait.
		s.stopInOutage(r, remoteTableFile("top < 30", ""), 1, 5)
		w = s.start(remoteTableFile("top > 10", ""), Options{})
		s.expectTable(r, "1 21", "2 32")
		s.must(w.stop())

		clear(r.table)
		w = s.start(remoteTableFile("top > 10", "target: new"), Options{})
		s.expectTable(r, "1 21", "2 32")
		s.must(w.stop())

		// The target would never get the discarded change.
		s.stopInOutage(r, remoteTableFile("top > 10", "target: new"), 1, 41)
		s.start(remoteTableFile("top > 10", "target: new, writers: 2"), Options{State: &StatePolicy{Drop: []string{"o"}}})
		s.expectTable(r, "1 41", "2 32")
	})
}
