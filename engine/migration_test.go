package engine

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/membership"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// The archives in cli/testdata/state have what the releases really wrote. These tests cover the forms that none of them
// has, and the order of the take-over.

// splitsRecords returns the last value of each key in the splits topic.
func (s *site) splitsRecords() map[string]string {
	all := map[string]string{}
	eachRecord(s.t, s.cluster, "p.splits", true, func(key, value string, deleted bool) {
		if all[key] = value; deleted {
			delete(all, key)
		}
	})
	return all
}

// storeAs gives the last record of a stopped pipeline another format, and lets edit change its fields.
func (s *site) storeAs(format int, edit func(fields map[string]any)) {
	s.t.Helper()
	text, err := json.Marshal(s.lastRecord())
	s.must(err)
	var fields map[string]any
	decoder := json.NewDecoder(strings.NewReader(string(text)))
	decoder.UseNumber()
	s.must(decoder.Decode(&fields))
	fields["format"] = format
	edit(fields)
	text, err = json.Marshal(fields)
	s.must(err)
	s.writeSplits(map[string][]byte{committed.EpochKey: text, committed.DeltaKey: nil, committed.FormatKey: nil})
}

func (s *site) writeSplits(records map[string][]byte) {
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for key, value := range records {
		s.must(p.Append("p.splits", 0, time.Now().UnixMilli(), []byte(key), value))
	}
	s.must(p.Flush(s.t.Context()))
}

func (s *site) expectPresentFormat() {
	s.t.Helper()
	if r := s.lastRecord(); r.Format != committed.Format || s.splitsRecords()[committed.FormatKey] == "" {
		s.t.Errorf("the format is %d, and the records are %q", r.Format, s.splitsRecords())
	}
}

func TestANewerFormatIsRefused(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.stopAt11(Options{})
		s.expectPresentFormat()
		s.storeAs(committed.Format+1, func(map[string]any) {})
		before := s.splitsRecords()
		s.refused(totalsFile, Options{}, fmt.Sprint("in format ", committed.Format+1), "cannot be downgraded")
		if !maps.Equal(s.splitsRecords(), before) {
			t.Error("the refused run has changed the records")
		}
	})
}

// After a migration, only the new program could run the previous file, and it would find hashes that match no file.
func TestARefusedEditIsNotMigrated(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.stopAt11(Options{})
		s.storeAs(0, func(map[string]any) {})
		before := s.splitsRecords()
		s.refused(strings.Replace(totalsFile, "aggregate: {", "aggregate: {by: v, ", 1), Options{}, "--rebuild-state")
		if !maps.Equal(s.splitsRecords(), before) {
			t.Error("the refused run has changed the records")
		}
		s.add(1)
		s.resumes(Options{}, 12)
		s.expectPresentFormat()
	})
}

// storeAsOldAndTruncated gives the last record format 0, and one offset more than each partition of the changelog has.
func (s *site) storeAsOldAndTruncated(partitions int) {
	s.t.Helper()
	found, err := s.client.ListOffsets(s.t.Context(), client.HighWatermark, logrange.Partitions("p.changelog", partitions)...)
	s.must(err)
	ends := make([]int64, partitions)
	for tp, end := range found {
		ends[tp.Partition] = end + 1
	}
	s.storeAs(0, func(fields map[string]any) { fields["changelog"] = committed.Extent{Ends: ends} })
}

// The migration appends layouts to the changelog, which take the offsets of the lost records.
func TestAMigrationDoesNotHideATruncatedChangelog(t *testing.T) {
	refuses := func(s *site, file string, o Options) {
		s.t.Helper()
		before := s.splitsRecords()
		s.refused(file, o, "the changelog has lost records")
		if !maps.Equal(s.splitsRecords(), before) {
			s.t.Error("the refused run has changed the records")
		}
	}
	for _, o := range []Options{{}, {AtLeastOnce: true}} {
		t.Run(fmt.Sprint("at least once: ", o.AtLeastOnce), func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.stopAt11(o)
				s.storeAsOldAndTruncated(1)
				refuses(s, totalsFile, o)
				s.add(5)
				o.State = &StatePolicy{Drop: []string{"t"}}
				s.resumes(o, 5)
				s.expectPresentFormat()
			})
		})
	}
	t.Run("several shards", func(t *testing.T) {
		inBadSite(t, func(t *testing.T, s *badSite) {
			a, b := s.spread(Options{})
			s.continues()
			s.crash(a, b)
			time.Sleep(time.Second) // for the last commit markers
			s.storeAsOldAndTruncated(6)
			refuses(s.site, spreadFile, Options{Worker: "a", Dir: s.dir})
		})
	})
}

// The records of an aborted transaction take the offsets of the lost records too.
func TestAnAbortedTransactionDoesNotHideATruncatedChangelog(t *testing.T) {
	for _, format := range []int{0, committed.Format} {
		t.Run(fmt.Sprint("format ", format), func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.stopAt11(Options{})
				s.storeAsOldAndTruncated(1)
				if format != 0 {
					s.storeAs(format, func(map[string]any) {})
				}
				s.add(5)
				drops := Options{State: &StatePolicy{Drop: []string{"t"}}}
				s.crashAfterFillingTheChangelog(drops)
				s.refused(totalsFile, Options{}, "the changelog has lost records")
				s.resumes(drops, 5)
			})
		})
	}
}

// crashAfterFillingTheChangelog ends a run before it commits its first records of the changelog.
func (s *site) crashAfterFillingTheChangelog(o Options) {
	s.t.Helper()
	end := func() int64 {
		changelog := client.TopicPartition{Topic: "p.changelog"}
		ends, err := s.client.ListOffsets(s.t.Context(), client.HighWatermark, changelog)
		s.must(err)
		return ends[changelog]
	}
	before, caught, resumed := end(), make(chan struct{}), make(chan struct{})
	catch := sync.OnceFunc(func() { close(caught) })
	s.tune = func(o *Options) {
		o.Cluster = spying{o.Cluster, func(req kmsg.Request) {
			if _, ends := req.(*kmsg.EndTxnRequest); ends && end() > before {
				catch()
				<-resumed
			}
		}}
	}
	w := s.start(totalsFile, o)
	s.tune = nil
	testwait.Receive(s.t, "a commit of the changelog", caught)
	p := s.client.NewTxnProducer(client.TxnOptions{TransactionalID: "p/0"})
	s.must(errors.Join(p.Init(s.t.Context()), p.Close()))
	w.membership.Load().group.halt()
	close(resumed)
	_ = w.stop() // its commit fails
}

func TestARecordOfTheFirstReleaseContinues(t *testing.T) {
	for _, o := range []Options{{}, {AtLeastOnce: true}} {
		t.Run(fmt.Sprint("at least once: ", o.AtLeastOnce), func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.stopAt11(o)
				s.storeAs(0, func(fields map[string]any) {
					maps.DeleteFunc(fields, func(name string, _ any) bool { return name != "epoch" && name != "offsets" && name != "topic_ids" })
				})
				const ended = "split/gone/YQ"
				s.writeSplits(map[string][]byte{ended: fmt.Appendf(nil, `{"epoch":1,"position":"AA==","watermark":%d}`, math.MaxInt64)})
				s.trim("in")
				s.add(1)
				s.resumes(o, 12)
				s.expectPresentFormat()
				if split := s.splitsRecords()[ended]; split == "" || strings.Contains(split, fmt.Sprint(math.MaxInt64)) {
					t.Errorf("the split that had ended has the record %q", split)
				}
			})
		})
	}
}

func TestStateThatARewindHasHalfReplacedIsRebuilt(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.stopAt11(Options{})
		s.storeAs(0, func(fields map[string]any) {
			fields["layouts"], fields["rewinding"] = map[string]string{"t": "replacing"}, 0
		})
		states, err := PlanState(t.Context(), s.options(totalsFile, Options{}))
		if s.must(err); !strings.Contains(fmt.Sprint(states), "interrupted") {
			t.Errorf("the plan is %v", states)
		}
		s.resumes(Options{}, 11)
	})
}

func TestARewindMigrates(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.stopAt11(Options{})
		s.storeAs(0, func(map[string]any) {})
		s.must(Rewind(t.Context(), s.options(totalsFile, Options{}), time.Time{}, PauseInfo{}))
		s.expectPresentFormat()
		s.add(1)
		s.resumes(Options{}, 12)
	})
}

func TestNothingIsMigratedBesideAnOlderWorker(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.stopAt11(Options{})
		s.storeAs(0, func(map[string]any) {})
		before := s.splitsRecords()
		older := membership.New(membership.Options{
			Client: s.client, Name: "p", Instance: "p/older", Topic: "p.splits", Session: time.Minute, Version: "A", Logger: s.options(totalsFile, Options{}).Logger,
		})
		_, err := older.Assignment(0).Acquire(t.Context(), nil)
		s.must(err)

		s.await(s.start(totalsFile, Options{}), StatusStandby)
		err = Rewind(t.Context(), s.options(totalsFile, Options{}), time.Time{}, PauseInfo{})
		if !strings.Contains(fmt.Sprint(err), "worker older of pipeline p runs another release") {
			t.Errorf("a rewind ends with %v", err)
		}
		time.Sleep(time.Minute)
		if !maps.Equal(s.splitsRecords(), before) {
			t.Error("the records have changed")
		}

		s.must(older.Leave(t.Context()))
		s.addAndExpect(1, 12)
		s.expectPresentFormat()
	})
}
