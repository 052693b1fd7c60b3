package engine

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testseed"
	"github.com/millrace/millrace/log/client"
)

// remove stops a pipeline, and deletes it.
func (c *chainSite) remove(name string) {
	c.t.Helper()
	c.stop(name)
	d, err := PlanDeletion(c.t.Context(), c.cluster, name, "")
	c.must(err)
	c.must(d.Run(c.t.Context(), func() error { return nil }))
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

// The reader may describe the splits topic of another pipeline, as the guide advises, but not read it.
func TestAReaderStartsWithoutRightsOnOtherPipelines(t *testing.T) {
	t.Parallel()
	admin, anna := guarded(t)
	s := &site{t: t, cluster: admin, client: client.New(admin, client.Options{})}
	s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "in", Partitions: 1}))
	options := func(file string, as client.Cluster) Options {
		g, err := dsl.Parse("p.yaml", []byte(file), dsl.Catalog{})
		s.must(err)
		return Options{Graph: g, Cluster: as, StateDir: t.TempDir(), Principal: "User:anna", Logger: slog.New(slog.DiscardHandler)}
	}
	s.add(1)
	commitARow(s, options(totalsFile, admin))
	s.must(RewindDownstream(t.Context(), options(totalsFile, admin), time.Time{}, PauseInfo{}, nil))
	const create = "millrace acl create --allow User:anna --operation "
	grant(t, admin, []string{create + "read --topic out", create + "create,write --topic copy", create + "read --group q", create + "write --transactional-id q/0",
		create + "create,read,write,describe_configs --topic q.splits --topic q.changelog --topic q.pipeline-status", create + "describe --topic p.splits --group p"})
	commitARow(s, options("pipeline: q\nsources: {out: {topic: out, schema: {total: int64}}}\nsinks: {copy: {from: out, topic: copy}}\n", anna))
}

// Its state has those rows, so a replay must find them too.
func TestAReaderThatHasReadOutdatedRecordsKeepsThem(t *testing.T) {
	testseed.Slow(t)
	inChain(t, 1, []string{statelessPrice, reportOf("priced")}, func(c *chainSite) {
		before := c.deployBadly("100")
		c.deploy(c.text(reportOf("other"), "mended", ""))
		c.sell(1)
		c.must(RewindDownstream(c.t.Context(), c.mended("price"), before, PauseInfo{}, c.optionsOf))
		c.deploy(c.text(c.files[1], "mended", ""))
		time.Sleep(10 * time.Second)
		had := fmt.Sprint(c.table("mended", "total"))
		c.must(Rewind(c.t.Context(), c.mended("report"), time.Time{}, PauseInfo{}))
		time.Sleep(10 * time.Second)
		if has := fmt.Sprint(c.table("mended", "total")); has != had || !strings.Contains(has, "cents") {
			t.Errorf("the totals were %s, and are now %s", had, has)
		}
	})
}
