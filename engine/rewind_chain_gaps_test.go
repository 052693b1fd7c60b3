package engine

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

const readersLose = "the pipelines that read its results would lose"

var acceptingGaps = Options{State: &StatePolicy{AcceptGap: true}}

// recreatePriced deletes the topic between the first two pipelines, and lets them continue in a new one.
func (c *chainSite) recreatePriced() {
	c.stop("mended_price")
	c.stop("mended_pass")
	c.must(c.client.DeleteTopics(c.t.Context(), "mended-priced"))
	c.must(c.client.EnsureTopics(c.t.Context(), client.TopicSpec{Name: "mended-priced", Partitions: 2}))
	c.deploy(c.text(c.files[0], "mended", "1"))
	c.deployWith(c.text(c.files[1], "mended", "1"), acceptingGaps)
}

// movePriced lets the first two pipelines continue in another topic. rename also changes the second one's file.
func (c *chainSite) movePriced(rename ...string) {
	c.edit(0, strings.Replace(c.files[0], "~-priced", "~-other", 1))
	c.edit(1, strings.NewReplacer(append(rename, "~-priced", "~-other")...).Replace(c.files[1]))
}

// A pipeline without state went back over input that was gone, and its readers dropped all earlier results.
func TestARewindDownstreamNeedsAllInputSinceThePoint(t *testing.T) {
	router := chainedFile("pass", chainedSource("priced"), "out: {from: priced, filter: id % 7 != 0}", `out: {from: out, topic: {name: ~-pa, suffix: 'id > 0 ? "ssed" : "rked"'}}`)
	const moved = "the file no longer reads topic mended-priced"
	for name, test := range map[string]struct {
		pass, cause string
		lose        func(*chainSite)
	}{
		"recreated": {passOn, "topic mended-priced was deleted and created again", (*chainSite).recreatePriced},
		"router":    {router, "topic mended-priced was deleted and created again", (*chainSite).recreatePriced},
		"moved":     {passOn, moved, func(c *chainSite) { c.movePriced() }},
		"new sink":  {passOn, moved, func(c *chainSite) { c.movePriced("sinks: {out:", "sinks: {renamed:") }},
		"trimmed":   {passOn, "records of source priced are deleted", func(c *chainSite) { c.trimPartition("mended-priced", 0) }},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "recreated" {
				testseed.Slow(t)
			}
			inChain(t, 1, []string{statelessPrice, test.pass, reportOf("passed")}, func(c *chainSite) {
				c.sell(4)
				before := time.Now()
				c.sell(3)
				time.Sleep(3 * time.Second)
				test.lose(c)
				c.deployBadly("100")
				c.rewindFar(c.offered(c.refusal(before, test.cause, readersLose, "add --accept-gap")))
				c.expectMended()
				c.rewindWithGap(before)
			})
		})
	}
}

// A rewind to earliest makes the writer fill the new topic with all that the old one had.
func TestARewindToEarliestReplacesARecreatedTopic(t *testing.T) {
	inChain(t, 1, []string{statelessPrice, passOn, reportOf("passed")}, func(c *chainSite) {
		c.sell(4)
		time.Sleep(3 * time.Second)
		c.recreatePriced()
		c.deployBadly("100")
		c.rewind(time.Time{})
		c.expectMended()
	})
}

// The writer's input is lost in the ways that leave the name and the ID of its topic as they were.
func TestARewindDownstreamNeedsTheInputOfItsWriter(t *testing.T) {
	for name, test := range map[string]struct {
		cause string
		lose  func(*chainSite)
	}{
		"skipped gap": {"records of source orders are deleted", func(c *chainSite) {
			c.stop("mended_price")
			c.sell(1)
			time.Sleep(3 * time.Second)
			c.trimPartition("orders", 0)
			c.deployWith(c.text(c.files[0], "mended", "1"), acceptingGaps)
		}},
		"compacted": {"compaction has removed records of source orders", func(c *chainSite) {
			p := c.client.NewProducer(client.ProducerOptions{})
			defer p.Close()
			c.must(c.client.EnsureTopics(c.t.Context(), client.TopicSpec{Name: "keyed", Partitions: 1, Configs: map[string]string{"segment.ms": "1000"}}))
			c.remove("mended_price")
			c.edit(0, strings.Replace(c.files[0], "topic: orders", "topic: {name: keyed, changes: true}", 1))
			for range 5 {
				c.must(p.Append("keyed", 0, time.Now().UnixMilli(), []byte("k"), []byte(`{"id":1,"shop":1,"cents":1,"at":0}`)))
				c.must(p.Flush(c.t.Context()))
				time.Sleep(2 * time.Second)
			}
			c.setPolicy("keyed", "compact")
			time.Sleep(time.Minute)
		}},
		"run again from latest": {"topic mended-priced has records from before the pipeline's first run", func(c *chainSite) {
			c.remove("mended_price")
			c.edit(0, strings.Replace(c.files[0], "topic: orders", "topic: {name: orders, start: latest}", 1))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inChain(t, 1, []string{statelessPrice, reportOf("priced")}, func(c *chainSite) {
				c.sell(2)
				time.Sleep(3 * time.Second)
				test.lose(c)
				c.sell(2)
				c.refusal(time.Time{}, test.cause, "add --accept-gap")
				c.rewindWithGap(time.Time{})
			})
		})
	}
}

func TestARewindDownstreamNeedsTheFilesOfItsWriter(t *testing.T) {
	dir := t.TempDir()
	write := func(name string) {
		noError(t, os.WriteFile(filepath.Join(dir, name), []byte(`{"id":1,"shop":1,"cents":1,"at":0}`+"\n"), 0o644))
	}
	write("a.json")
	write("b.json")
	writer := strings.Replace(statelessPrice, "topic: orders", "file: '"+filepath.Join(dir, "*.json")+"', format: json", 1)
	inChain(t, 1, nil, func(c *chainSite) {
		c.files = []string{writer, reportOf("priced")}
		c.deploy(c.text(c.files[1], "mended", ""))
		w := c.start(c.text(writer, "mended", "1"), Options{})
		time.Sleep(5 * time.Second)
		c.must(w.stop())
		c.must(os.Remove(filepath.Join(dir, "a.json")))
		c.refusal(time.Time{}, "a.json", readersLose, "put them back")
		write("a.json")
		c.rewind(time.Time{})
	})
}
