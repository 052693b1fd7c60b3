package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// remove stops a pipeline, and deletes it. Its next runs may append to the results that stay.
func (c *chainSite) remove(name string) {
	c.t.Helper()
	c.stop(name)
	d, err := PlanDeletion(c.t.Context(), c.cluster, name, "")
	c.must(err)
	c.must(d.Run(c.t.Context(), func() error { return nil }))
	tune := c.tune
	c.tune = func(o *Options) {
		if tune != nil {
			tune(o)
		}
		if o.Graph.Name == name && o.State == nil {
			o.State = &StatePolicy{Drop: []string{"out", "windows", "total"}}
		}
	}
}

// A pipeline that began to read a topic after a rewind counted the bad rows and the right ones.
func TestALaterReaderSkipsOutdatedRecords(t *testing.T) {
	for name, test := range map[string]struct {
		workers int
		before  func(*chainSite) // the rewind
		after   func(*chainSite)
	}{
		"deleted and run again": {2, func(*chainSite) {}, func(c *chainSite) { c.remove("mended_report") }},
		"the first reader":      {1, func(c *chainSite) { c.remove("mended_report") }, func(*chainSite) {}},
		"a deleted writer": {1, func(c *chainSite) { c.remove("mended_report") }, func(c *chainSite) {
			time.Sleep(5 * time.Second)
			c.remove("mended_price")
			latest := strings.Replace(statelessPrice, "topic: orders,", "topic: {name: orders, start: latest},", 1)
			c.files = []string{latest, c.files[1]}
			c.deploy(c.text(latest, "mended", "1"))
		}},
		"a new source": {1, func(c *chainSite) {
			c.remove("mended_report")
			c.deploy(c.text(reportOf("other"), "mended", ""))
		}, func(*chainSite) {}},
	} {
		t.Run(name, func(t *testing.T) {
			inChain(t, test.workers, []string{statelessPrice, reportOf("priced")}, func(c *chainSite) {
				before := c.deployBadly("100")
				test.before(c)
				c.must(RewindDownstream(c.t.Context(), c.mended("price"), before, PauseInfo{}, c.optionsOf))
				c.sell(2)
				test.after(c)
				c.deploy(c.text(c.files[1], "mended", ""))
				c.expectMended()

				c.deploy(c.text(c.files[1], "mended", ""))
				c.must(Rewind(c.t.Context(), c.mended("report"), time.Time{}, PauseInfo{}))
				c.expectMended()
				c.rewind(c.deployBadly("0"))
				c.expectMended()
			})
		})
	}
}

// A reader that ACLs kept from the writer's splits topic counted the outdated records without a word.
func TestALaterReaderNamesTheRightsThatItNeeds(t *testing.T) {
	const describe = "describe --topic p.splits --group p"
	timed := strings.Replace(plainWriter, "{v: int64}", "{v: int64}, record: {at: time}, event_time: at", 1)
	for name, test := range map[string]struct {
		writer, rights            string
		rewound, written, deleted bool
		needs                     string
	}{
		"never rewound":            {writer: timed, rights: describe},
		"never rewound and hidden": {writer: timed},
		"described":                {writer: plainWriter, rights: describe, rewound: true, needs: "read --topic p.splits"},
		"hidden":                   {writer: timed, rewound: true, written: true, needs: "--topic p.splits"},
		"hidden without a time":    {writer: plainWriter, rewound: true, written: true, needs: "--topic p.splits"},
		"hidden and deleted":       {writer: plainWriter, rewound: true, written: true, deleted: true, needs: "--topic out.outdated-records"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			admin, anna := guarded(t)
			s := &site{t: t, cluster: admin, client: client.New(admin, client.Options{})}
			s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: 1}, client.TopicSpec{Name: "out", Partitions: 1}, client.TopicSpec{Name: "copy", Partitions: 1}))
			s.add(1)
			commitARow(s, s.optionsAs(test.writer, admin))
			if test.rewound {
				s.must(RewindDownstream(t.Context(), s.optionsAs(test.writer, admin), time.Time{}, PauseInfo{}, nil))
			}
			if test.written {
				commitARow(s, s.optionsAs(test.writer, admin))
			}
			if test.deleted {
				d, err := PlanDeletion(t.Context(), admin, "p", "")
				s.must(err)
				s.must(d.Run(t.Context(), func() error { return nil }))
			}
			grantReader(t, admin)
			if test.rights != "" {
				grant(t, admin, []string{allowAnna + test.rights})
			}
			if test.needs != "" {
				err := s.refusalOf(s.optionsAs(plainReader, anna))
				missing, ok := errors.AsType[*access.RightsMissing](err)
				if !ok || !strings.Contains(err.Error(), test.needs) {
					t.Fatalf("the run has returned %v", err)
				}
				grant(t, admin, missing.Commands())
			}
			if test.rewound && !test.written {
				commitARow(s, s.optionsAs(test.writer, admin))
			}
			commitARow(s, s.optionsAs(plainReader, anna))
			if got := len(s.readWhole("copy")); got != 1 {
				t.Errorf("the reader has copied %d rows", got)
			}
		})
	}
}

// A reader that started before the hidden writer had written anything again found no sign of the rewind, and counted rows twice.
func TestAReaderStopsAtTheFirstSignOfAHiddenRewind(t *testing.T) {
	t.Parallel()
	admin, anna := guarded(t)
	s := &site{t: t, cluster: admin, client: client.New(admin, client.Options{})}
	s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: 1}, client.TopicSpec{Name: "out", Partitions: 1}, client.TopicSpec{Name: "copy", Partitions: 1}))
	writer := s.optionsAs(plainWriter, admin)
	s.add(1)
	commitARow(s, writer)
	s.must(RewindDownstream(t.Context(), writer, time.Time{}, PauseInfo{}, nil))
	grantReader(t, admin)
	reader, err := open(s.optionsAs(plainReader, anna))
	s.must(err)
	ended := make(chan error, 1)
	ctx, stop := context.WithCancel(t.Context())
	go func() { ended <- errors.Join(reader.Run(ctx), reader.Close()) }()
	testwait.Until(t, "the first row", func() bool { return reader.Stats().RowsIn > 0 })
	commitARow(s, writer)

	// A run that has committed waits for a missing right. Any other would end, so this test does not restart the reader.
	var commands []string
	testwait.Until(t, "the missing right", func() bool {
		commands = regexp.MustCompile(`millrace acl create .*`).FindAllString(reader.Stats().Cause, -1)
		return commands != nil
	})
	grant(t, admin, commands)
	testwait.Until(t, "the advice to rewind", func() bool {
		now, _ := Observe("q").Overview(t.Context(), admin)
		return strings.Contains(fmt.Sprintf("%+v", now), "rewind p --to earliest --downstream")
	})
	stop()
	<-ended
	if got := len(s.readWhole("copy")); got != 1 {
		t.Errorf("the reader has copied %d rows", got)
	}
}

const (
	plainWriter = "pipeline: p\nsources: {in: {topic: in, schema: {v: int64}}}\nsinks: {out: {from: in, topic: out}}\n"
	plainReader = "pipeline: q\nsources: {out: {topic: out, schema: {v: int64}}}\nsinks: {copy: {from: out, topic: copy}}\n"
)

// grantReader lets anna run plainReader.
func grantReader(t *testing.T, admin client.Cluster) {
	grant(t, admin, []string{allowAnna + "read --topic out", allowAnna + "write --topic copy", allowAnna + "read --group q", allowAnna + "write --transactional-id q/0",
		allowAnna + "create,read,write,describe_configs --topic q.splits --topic q.changelog --topic q.pipeline-status"})
}

func (s *site) optionsAs(file string, as client.Cluster) Options {
	g, err := dsl.Parse("p.yaml", []byte(file), dsl.Catalog{})
	s.must(err)
	return Options{Graph: g, Cluster: as, StateDir: s.t.TempDir(), Principal: "User:anna", Logger: slog.New(slog.DiscardHandler)}
}

// refusalOf runs a pipeline until it fails or has written a row.
func (s *site) refusalOf(o Options) error {
	had := len(s.readWhole("copy"))
	p, err := open(o)
	s.must(err)
	ended := make(chan error, 1)
	ctx, stop := context.WithCancel(s.t.Context())
	go func() { ended <- errors.Join(p.Run(ctx), p.Close()) }()
	testwait.Until(s.t, "a refusal or a row", func() bool { return len(ended) > 0 || len(s.readWhole("copy")) > had })
	stop()
	return <-ended
}

func TestADeletionNamesTheRightToKeepItsRewinds(t *testing.T) {
	t.Parallel()
	admin, anna := guarded(t)
	s := &site{t: t, cluster: admin, client: client.New(admin, client.Options{})}
	s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: 1}))
	g, err := dsl.Parse("p.yaml", []byte(totalsFile), dsl.Catalog{})
	s.must(err)
	o := Options{Graph: g, Cluster: admin, StateDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler)}
	s.add(1)
	commitARow(s, o)
	s.must(RewindDownstream(t.Context(), o, time.Time{}, PauseInfo{}, nil))
	grant(t, admin, []string{allowAnna + "read,delete --topic p.splits --topic p.changelog --topic p.pipeline-status --group p"})
	d, err := PlanDeletion(t.Context(), anna, "p", "User:anna")
	s.must(err)
	err = d.Run(t.Context(), func() error { return nil })
	missing, ok := errors.AsType[*access.RightsMissing](err)
	if !ok || !strings.Contains(err.Error(), "create,write --topic out.outdated-records") {
		t.Fatalf("the deletion has returned %v", err)
	}
	grant(t, admin, missing.Commands())
	s.must(d.Run(t.Context(), func() error { return nil }))
}

// meddling calls a function before each request.
type meddling struct {
	client.Cluster
	before func(kmsg.Request)
}

func (m meddling) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	m.before(req)
	return m.Cluster.Request(ctx, req)
}

func (m meddling) Broker(id int32) kmsg.Requestor {
	return meddling{oneBroker{m.Cluster, id}, m.before}
}

// A pipeline that started while the command ran was no part of the rewind, and counted the outdated records.
func TestAReaderStartsDuringARewind(t *testing.T) {
	for name, test := range map[string]struct {
		at   kmsg.Key
		want string
	}{
		"before the hold": {kmsg.Produce, "pipeline mended_report has begun to read"},
		"during the hold": {kmsg.EndTxn, ""},
	} {
		t.Run(name, func(t *testing.T) {
			inChain(t, 1, []string{statelessPrice, reportOf("priced")}, func(c *chainSite) {
				before := c.deployBadly("100")
				c.remove("mended_report")
				var began atomic.Bool
				var reader *worker
				o := c.mended("price")
				o.Cluster = meddling{o.Cluster, func(req kmsg.Request) {
					if req.Key() == test.at.Int16() && !began.Swap(true) {
						reader = c.start(c.text(c.files[1], "mended", ""), Options{})
						time.Sleep(5 * time.Second)
					}
				}}
				err := RewindDownstream(c.t.Context(), o, before, PauseInfo{}, c.optionsOf)
				if test.want != "" {
					if err == nil || !strings.Contains(err.Error(), test.want) {
						t.Fatalf("the rewind ends with %v", err)
					}
					err = RewindDownstream(c.t.Context(), o, before, PauseInfo{}, c.optionsOf)
				}
				c.must(err)
				c.expectMended()
				c.must(reader.stop())
			})
		})
	}
}

// A rewind does not know a reader that has left the topic for a while. That reader counted the bad rows and the right ones.
func TestAReaderThatARewindHasMissedWaits(t *testing.T) {
	for remedy, mend := range map[string]func(*chainSite, time.Time){
		"rewind mended_price --to 2": func(c *chainSite, before time.Time) { c.rewind(before) },
		"delete this pipeline": func(c *chainSite, _ time.Time) {
			c.remove("mended_report")
			c.deploy(c.text(c.files[1], "mended", ""))
		},
	} {
		t.Run(remedy, func(t *testing.T) {
			inChain(t, 1, []string{statelessPrice, reportOf("priced")}, func(c *chainSite) {
				before := c.deployBadly("100")
				c.deploy(c.text(reportOf("other"), "mended", ""))
				c.sell(1)
				time.Sleep(5 * time.Second)
				c.stop("mended_price")
				c.must(RewindDownstream(c.t.Context(), c.mended("price"), before, PauseInfo{}, c.optionsOf))
				c.stop("mended_report")
				reader := c.start(c.text(c.files[1], "mended", ""), Options{})
				c.stops["mended_report"] = func() { _ = reader.stop() }
				time.Sleep(5 * time.Second) // it commits the outdated records
				c.deploy(c.text(c.files[0], "mended", "1"))
				time.Sleep(10 * time.Second)
				now, err := Observe("mended_report").Overview(c.t.Context(), c.cluster)
				if report := fmt.Sprintf("%+v", now); err != nil || now.Status != StatusRetrying || !strings.Contains(report, remedy) {
					c.t.Fatalf("the reader has %s, %v", report, err)
				}
				mend(c, before)
				c.expectMended()
			})
		})
	}
}

// After a rewind with --downstream, a sink that forwards records without an event time panicked at every start.
func TestAForwardingSinkWithoutEventTimeIsRewound(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		file := strings.Replace(plainWriter, "topic: out", "topic: {name: out, forward: true}", 1)
		s.add(1)
		s.start(file, Options{})
		time.Sleep(5 * time.Second)
		s.must(RewindDownstream(t.Context(), s.options(file, Options{}), time.Time{}, PauseInfo{}, nil))
		time.Sleep(5 * time.Second)
		s.start(plainReader, Options{})
		time.Sleep(5 * time.Second)
		if written, copied := len(s.readWhole("out")), len(s.readWhole("copy")); written != 2 || copied != 1 {
			t.Errorf("%d records were written, and the reader has copied %d", written, copied)
		}
	})
}
