package engine

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// receiver is one call of the Receive of the verbs `pushed` and `pulled`. A test appends in its place.
type receiver struct {
	connectors.Intake
	ctx    context.Context
	health connectors.Health
	result chan error
}

// intakeSite is a site whose files can use those verbs, and `remote`.
type intakeSite struct {
	*site
	remote    *remote
	receivers chan *receiver
}

func newIntakeSite(t *testing.T) *intakeSite { return withIntakes(newSite(t)) }

func withIntakes(base *site) *intakeSite {
	s := &intakeSite{site: base, remote: base.addRemote(), receivers: make(chan *receiver, 100)}
	s.must(errors.Join(s.verbs.AddSource(intakeVerb("pushed", s.receive)), s.verbs.AddSource(intakeVerb("pulled", s.receive))))
	return s
}

func intakeVerb(name string, receive func(context.Context, connectors.Env, connectors.Intake) error) *connectors.SourceSpec {
	return &connectors.SourceSpec{
		Name: name, FormatKinds: codec.Messages, Default: "json",
		Fields: []spec.Field{{Name: "max_backlog", Type: spec.Size, Default: "1GiB"}, {Name: "keep", Type: spec.Duration, Default: "7d"}},
		Record: []connectors.Part{topic.ReceivedPart, {Name: "from", Type: columnar.Type{Kind: columnar.String, Nullable: true}}},
		Plan: func(in connectors.SourceInput) (*connectors.SourcePlan, error) {
			return topic.PlanIntake(in, connectors.SourcePlan{Intake: &connectors.IntakePlan{Push: name == "pushed", Receive: receive}})
		},
	}
}

func (s *intakeSite) receive(ctx context.Context, env connectors.Env, to connectors.Intake) error {
	r := &receiver{to, ctx, env.Health(), make(chan error)}
	s.receivers <- r
	select {
	case err := <-r.result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// run starts a worker, and returns it with its first receiver.
func (s *intakeSite) run(file string, o Options) (*worker, *receiver) {
	s.t.Helper()
	w := s.start(file, o)
	return w, s.next(w)
}

func (s *intakeSite) next(w *worker) *receiver {
	s.t.Helper()
	testwait.Until(s.t, "a receiver", func() bool {
		if w.Status() == StatusFailed {
			s.t.Fatal(w.wait())
		}
		return len(s.receivers) > 0
	})
	return <-s.receivers
}

func valueRecords(values ...int) (records []connectors.IntakeRecord) {
	for _, v := range values {
		records = append(records, connectors.IntakeRecord{Value: fmt.Appendf(nil, `{"v":%d}`, v)})
	}
	return records
}

// send appends records. A start can take longer than a pushed append waits.
func (s *intakeSite) send(r *receiver, records ...connectors.IntakeRecord) {
	s.t.Helper()
	testwait.For(s.t, func() error { return r.Append(r.ctx, records, nil) })
}

func (s *intakeSite) sendAndExpect(r *receiver, v, total int) {
	s.t.Helper()
	before := len(s.results())
	s.send(r, valueRecords(v)...)
	s.expect(before, total)
}

// waits reports whether an append does not succeed soon. It needs virtual time.
func (r *receiver) waits(records ...connectors.IntakeRecord) bool {
	ctx, cancel := context.WithTimeout(r.ctx, 500*time.Millisecond)
	defer cancel()
	return r.Append(ctx, records, nil) != nil
}

func (s *intakeSite) offset(at client.OffsetSpec) int64 {
	tp := client.TopicPartition{Topic: "p.intake.s"}
	found, err := s.client.ListOffsets(s.t.Context(), at, tp)
	s.must(err)
	return found[tp]
}

// intakeFile is totalsFile with another source, which has the given keys.
func intakeFile(name, keys string) string {
	return strings.NewReplacer("s: {topic: in,", name+": {"+keys+",", "from: s,", "from: "+name+",").Replace(totalsFile)
}

func TestEveryWorkerTakesPushedRows(t *testing.T) {
	inIntakeSite(t, func(t *testing.T, s *intakeSite) {
		file := intakeFile("s", "pushed: {}")
		a, toA := s.run(file, Options{Worker: "a"})
		s.sendAndExpect(toA, 1, 1)
		b, toB := s.run(file, Options{Worker: "b"})
		s.await(b, StatusStandby)
		s.sendAndExpect(toB, 2, 3)
		s.must(a.stop())
		s.sendAndExpect(toB, 4, 7)
	})
}

func TestPushWaitsForTheVersionThatHasItsSource(t *testing.T) {
	inIntakeSite(t, func(t *testing.T, s *intakeSite) {
		old := s.start(totalsFile, Options{Worker: "old"})
		s.addAndExpect(1, 1)
		w, r := s.run(intakeFile("hooks", "pushed: {}"), Options{Worker: "new"})
		if s.await(w, StatusStandby); !r.waits(valueRecords(100)...) {
			t.Fatal("a standby has acknowledged a row that the running version does not read")
		}
		s.must(old.stop())
		s.sendAndExpect(r, 2, 3)
	})
}

func TestIntakeFollowsTheStableName(t *testing.T) {
	inIntakeSite(t, func(t *testing.T, s *intakeSite) {
		for i, source := range [][2]string{{"s", ""}, {"b", ", was: s"}, {"c", ", was: b"}, {"c", ""}} {
			w, r := s.run(intakeFile(source[0], "pulled: {}"+source[1]), Options{})
			if got := len(r.Cursor()); got != i {
				t.Fatalf("version %d has a cursor of %d bytes", i, got)
			}
			s.must(r.Append(r.ctx, valueRecords(1), make([]byte, i+1)))
			s.must(w.stop()) // which reads the row first
			s.expect(i, i+1)
		}
		topics, err := s.client.ListTopics(t.Context())
		if s.must(err); slices.ContainsFunc(topics, func(t *client.Topic) bool { return strings.Contains(t.Name, "intake") && t.Name != "p.intake.s" }) {
			t.Error("a renamed source has a new intake")
		}
	})
}

func TestUnreadRecordsKeepTheirSource(t *testing.T) {
	inIntakeSite(t, func(t *testing.T, s *intakeSite) {
		file := intakeFile("s", "pulled: {}")
		w, r := s.run(file, Options{})
		s.sendAndExpect(r, 1, 1)
		s.must(w.stop())
		if states, err := RefusedState(t.Context(), s.options(totalsFile, Options{})); err != nil || len(states) > 0 {
			t.Fatalf("all is read, but plan reports %v, %v", states, err)
		}
		p := s.client.NewProducer(client.ProducerOptions{})
		defer p.Close()
		s.must(errors.Join(p.Append("p.intake.s", 0, time.Now().UnixMilli(), nil, []byte(`{"v":100}`)), p.Flush(t.Context())))
		_ = s.refused(totalsFile, Options{}, "acknowledged but not read", "--drop-state s")
		_ = s.refused(intakeFile("renamed", "pulled: {}"), Options{}, "`was: s`")

		w = s.start(totalsFile, Options{State: &StatePolicy{Drop: []string{"s"}}})
		s.addAndExpect(2, 3)
		if s.must(w.stop()); s.offset(client.Earliest) != s.offset(client.HighWatermark) {
			t.Error("the records were not discarded")
		}
		w = s.start(totalsFile, Options{})
		s.addAndExpect(4, 7)
		s.must(w.stop())
		s.expectLosses("s discarded 1")
	})
}

func TestReplacedReceiverCannotAppend(t *testing.T) {
	inIntakeSite(t, func(t *testing.T, s *intakeSite) {
		file := intakeFile("s", "pulled: {}")
		a, zombie := s.run(file, Options{Worker: "a"})
		s.must(zombie.Append(zombie.ctx, valueRecords(1), []byte("1")))
		s.expect(0, 1)
		b := s.start(file, Options{Worker: "b"})
		if s.await(b, StatusStandby); len(s.receivers) > 0 {
			t.Fatal("a standby receives")
		}
		frozen, late := make(chan struct{}), make(chan error)
		a.asked.Store(new(func(req kmsg.Request) {
			if end, ok := req.(*kmsg.EndTxnRequest); ok && end.TransactionalID == "p/intake/s" {
				a.asked.Store(nil)
				a.paused.Lock()
				close(frozen)
			}
		}))
		go func() {
			late <- zombie.Append(t.Context(), valueRecords(slices.Repeat([]int{100}, 100)...), []byte("stale"))
		}()
		testwait.Receive(t, "the freeze", frozen)
		s.expel("a")
		r := s.next(b)
		cursor := string(r.Cursor())
		s.sendAndExpect(r, 2, 3)
		a.paused.Unlock()
		if err := testwait.Receive(t, "the late append", late); cursor != "1" || !errors.Is(err, connectors.ErrTransient) {
			t.Fatalf("the successor resumes at %q, and the late append returns %v", cursor, err)
		}
		testwait.Receive(t, "the end of the replaced receiver", zombie.ctx.Done())
		s.sendAndExpect(r, 4, 7)
	})
}

func TestTrimKeepsTheCursor(t *testing.T) {
	inIntakeSite(t, func(t *testing.T, s *intakeSite) {
		w, r := s.run(intakeFile("s", "pulled: {keep: 1ms}"), Options{})
		s.must(r.Append(r.ctx, valueRecords(1, 2), []byte("at 2")))
		testwait.Until(t, "a trim", func() bool { return s.offset(client.Earliest) > 0 })
		r.result <- connectors.Transient(errors.New("gone"))
		if r = s.next(w); string(r.Cursor()) != "at 2" || s.offset(client.Earliest) != 2 {
			t.Fatalf("the cursor is %q, and the intake starts at %d", r.Cursor(), s.offset(client.Earliest))
		}
		s.must(w.stop())
		if _, r = s.run(intakeFile("s", "pushed: {}"), Options{}); r.Cursor() != nil {
			t.Error("another verb gets the cursor")
		}
	})
}

func TestFullIntakeTakesNothingAndLosesNothing(t *testing.T) {
	for _, verb := range []string{"pushed", "pulled"} {
		t.Run(verb, func(t *testing.T) {
			inIntakeSite(t, func(t *testing.T, s *intakeSite) {
				s.remote.fail(errDown) // and so the source pauses
				file := "pipeline: p\noptions: {epoch_max: 10ms}\nsources: {s: {" + verb + ": {max_backlog: 1KiB, keep: 1ms}, schema: {v: int64}}}\nsinks: {o: {from: s, remote: {backlog: 1}}}"
				w, r := s.run(file, Options{})
				sent := []int{20}
				s.send(r, valueRecords(20)...)
				s.awaitBacklog(w, 1)
				backlog := func() int64 { return w.Stats().Nodes[0].Remote.BacklogBytes }
				testwait.Until(t, "a full intake", func() bool {
					full := r.waits(valueRecords(20, 20, 20)...)
					if !full {
						sent = append(sent, 20, 20, 20)
					}
					return full && backlog() >= 1024
				})
				if backlog() > 2048 {
					t.Fatalf("the backlog has %d bytes", backlog())
				}
				s.remote.fail(nil)
				s.send(r, valueRecords(21)...)
				s.expectRows(s.remote, append(sent, 21)...)
				testwait.Until(t, "an empty intake", func() bool { return backlog() == 0 })
			})
		})
	}
}

func TestDisconnectedSourceIsNotIdle(t *testing.T) {
	inIntakeSite(t, func(t *testing.T, s *intakeSite) {
		w, r := s.run(`pipeline: p
options: {state_partitions: 1, epoch_max: 10ms}
sources: {s: {pulled: {}, schema: {v: int64}, record: {at: time}, event_time: {field: at, out_of_order: 0s, idle: 1s, on_silence: advance}}}
operators: {t: {from: s, aggregate: {window: {tumbling: 10ms}, compute: {total: sum(v)}}}}
sinks: {o: {from: t, topic: out}}`, Options{})
		r.health.Outage(errors.New("gone"))
		s.send(r, valueRecords(1)...)
		s.await(w, StatusRetrying)
		if time.Sleep(5 * time.Second); len(s.results()) > 0 {
			t.Fatal("a window has closed during the outage")
		}
		r.health.Outage(nil)
		testwait.Until(t, "the window", func() bool { return len(s.results()) > 0 })
	})
}

func TestIntakeIsRebuiltAndRewound(t *testing.T) {
	inIntakeSite(t, func(t *testing.T, s *intakeSite) {
		file := intakeFile("s", "pulled: {}")
		w, r := s.run(file, Options{})
		s.sendAndExpect(r, 3, 3)
		s.must(w.stop())

		file = strings.Replace(intakeFile("b", "pulled: {}, was: s"), "sum(v)", "sum(2 * v)", 1)
		w, r = s.run(file, Options{State: &StatePolicy{Rebuild: []string{"t"}}})
		s.send(r, valueRecords(1)...)
		testwait.Until(t, "the rebuilt total", func() bool { return slices.Contains(s.results(), `{"total":8}`) })
		s.must(w.stop())

		seek := kmsg.NewPtrOffsetCommitRequest()
		t0, err := s.client.DescribeTopic(t.Context(), "p.intake.s")
		s.must(err)
		seek.Group, seek.Topics = "p", []kmsg.OffsetCommitRequestTopic{{Topic: t0.Name, TopicID: t0.ID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1, Metadata: new(client.SeekMetadata)}}}}
		_, err = seek.RequestWith(t.Context(), s.cluster)
		s.must(err)
		_ = s.refused(file, Options{}, "p.intake.s/0 is at 0")
		s.start(file, Options{State: &StatePolicy{MovedOffsets: AcceptOffsets}})
		testwait.Until(t, "the rows again", func() bool { return slices.Contains(s.results(), `{"total":16}`) })
	})
}

func TestIntakeRecordsBecomeRows(t *testing.T) {
	s := newIntakeSite(t)
	s.tune = func(o *Options) { o.AtLeastOnce = true }
	_, r := s.run(`pipeline: p
options: {epoch_max: 10ms}
sources: {s: {pulled: {}, format: csv, schema: {v: int64}, record: {sender: from}}}
operators: {m: {from: s, set: {w: 6 % v}}}
sinks: {o: {from: m, topic: out}, e: {from: errors, topic: out}}`, Options{})
	from := []connectors.IntakePart{{Name: []byte("from"), Value: []byte("a")}}
	s.send(r,
		connectors.IntakeRecord{Head: []byte("x,v\n"), Value: []byte("9,4"), Parts: from},
		connectors.IntakeRecord{Head: []byte("v,x\n"), Value: []byte("5,9")},
		connectors.IntakeRecord{Head: []byte("v,x\n"), Value: []byte("0,original")},
		connectors.IntakeRecord{Value: []byte("7,cut"), Fault: errors.New("it is too long")},
	)
	testwait.Until(t, "the rows", func() bool { return len(s.results()) >= 4 })
	got := strings.Join(s.results(), "\n")
	raw := func(text string) string {
		return `"key":null,"raw":"` + base64.StdEncoding.EncodeToString([]byte(text))
	}
	for _, want := range []string{`{"v":4,"sender":"a","w":2}`, `{"v":5,"sender":null,"w":1}`, raw("0,original"), raw("7,cut"), "it is too long"} {
		if !strings.Contains(got, want) || len(s.results()) != 4 {
			t.Fatalf("want %s in\n%s", want, got)
		}
	}
}

func TestRequestIsStoredWholeOrNotAtAll(t *testing.T) {
	inIntakeSite(t, func(t *testing.T, s *intakeSite) {
		s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "p.intake.s", Partitions: 1, Configs: map[string]string{"max.message.bytes": "2000"}}))
		_, r := s.run(intakeFile("s", "pushed: {}"), Options{})
		s.sendAndExpect(r, 1, 1)
		if err := r.Append(r.ctx, valueRecords(slices.Repeat([]int{100}, 200)...), nil); !errors.Is(err, connectors.ErrRecordRefused) {
			t.Fatal(err)
		}
		s.sendAndExpect(r, 2, 3)
	})
}

func TestReceiverFailureEndsTheRun(t *testing.T) {
	inIntakeSite(t, func(t *testing.T, s *intakeSite) {
		w, r := s.run(intakeFile("s", "pulled: {}"), Options{})
		s.send(r, valueRecords(1)...)
		r.result <- &connectors.SetupError{Problem: "wrong", Fix: "mend it"}
		if err := w.wait(); fmt.Sprint(err) != "source s: wrong; mend it" {
			t.Fatal(err)
		}
		s.expect(0, 1)
	})
}

func TestIntakeAsksForItsRights(t *testing.T) {
	t.Parallel()
	admin, anna := guarded(t)
	verbs, done := &connectors.Registry{}, errors.New("appended")
	noError(t, errors.Join(verbs.AddSink(topic.SinkSpec), verbs.AddSource(intakeVerb("pulled", func(ctx context.Context, _ connectors.Env, to connectors.Intake) error {
		return cmp.Or(to.Append(ctx, valueRecords(1), nil), done)
	}))))
	g, err := dsl.Parse("p.yaml", []byte(intakeFile("s", "pulled: {}")), dsl.Catalog{Connectors: verbs})
	noError(t, err)
	run := func() error {
		p, err := open(Options{Graph: g, Cluster: anna, StateDir: t.TempDir(), Principal: "User:anna", Logger: slog.New(slog.DiscardHandler)})
		noError(t, err)
		defer p.Close()
		return p.Run(t.Context())
	}
	const create, id = "millrace acl create --allow User:anna --operation ", " --transactional-id p/intake/s"
	grant(t, admin, []string{create + "create,write --topic out"})
	for _, want := range []string{create + "create,delete,read,write --topic p.intake.s", create + "write" + id} {
		missing, ok := errors.AsType[*access.RightsMissing](run())
		if !ok || !slices.Contains(missing.Commands(), want) || !strings.Contains(missing.Error(), id) {
			t.Fatalf("want %s from %v", want, missing)
		}
		commands := missing.Commands()
		if len(commands) > 1 { // an administrator overlooks one
			commands = strings.Split(strings.ReplaceAll(strings.Join(commands, "\n"), id, ""), "\n")
		}
		grant(t, admin, commands)
	}
	if err := run(); !errors.Is(err, done) {
		t.Fatal(err)
	}
}
