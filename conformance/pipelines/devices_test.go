package pipelines

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/wait"
)

// Ten devices each send a click a second for three minutes, in real time, to README's pipeline.
const devices, deviceSeconds = 10, 180

// deviceClick is a click, and when it is sent. Both times are in seconds from the start.
type deviceClick struct {
	device, at, sent int
	partition        int32
}

// mishaps change a click that would be sent in time. Each of them once lost rows.
var mishaps = map[string]func(*deviceClick){
	"disorder": func(c *deviceClick) { c.sent += (c.device + 7*c.at) % 3 },
	"outage":   func(c *deviceClick) { c.sent = afterOutage(c.sent) },
	"outage_by_device": func(c *deviceClick) {
		if c.sent = afterOutage(c.sent); c.sent != c.at {
			c.sent += c.device
		}
	},
	"dated_ahead": func(c *deviceClick) {
		if c.device == 0 && c.at == 20 {
			c.at += 86400
		}
	},
	"an_hour_late": func(c *deviceClick) {
		if c.device == 0 {
			c.at -= 3600
		}
	},
	"stalled_partition": func(c *deviceClick) {
		if c.partition = int32(c.device % 2); c.partition == 1 {
			c.sent = afterOutage(c.sent)
		}
	},
}

// afterOutage returns when a click gets through an outage of 90 s.
func afterOutage(second int) int {
	if second >= 40 && second < 130 {
		return 130
	}
	return second
}

// beginMishaps plays every mishap in the background. The returned test checks that all clicks are counted.
func beginMishaps(t *testing.T, brokers string) func(*testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(readme), "```yaml\n")
	text, _, _ = strings.Cut(text, "```")
	sent := make(chan error, len(mishaps))
	for name, mishap := range mishaps {
		must(t, "topic", "create", name+"-clicks", "--partitions", "2", "--brokers", brokers)
		startPipeline(t, strings.NewReplacer("ad_metrics", name, "topic: ad-", "topic: "+name+"-").Replace(text), "--brokers", brokers)
		go func() { sent <- sendClicks(t, brokers, name+"-clicks", mishap) }()
	}
	return func(t *testing.T) {
		for range mishaps {
			if err := <-sent; err != nil {
				t.Fatal(err)
			}
		}
		for name := range mishaps {
			testwait.For(t, func() error {
				got := must(t, "query", "SELECT sum(clicks) AS n FROM '"+name+":minutes'", "-o", "csv", "--brokers", brokers)
				if want := fmt.Sprintf("n\n%d\n", devices*deviceSeconds); got != want {
					return fmt.Errorf("%s gives %q, want %q", name, got, want)
				}
				return nil
			})
		}
	}
}

func sendClicks(t *testing.T, brokers, topic string, mishap func(*deviceClick)) error {
	var clicks []deviceClick
	for i := range devices * deviceSeconds {
		c := deviceClick{device: i % devices, at: i / devices, sent: i / devices}
		mishap(&c)
		clicks = append(clicks, c)
	}
	slices.SortStableFunc(clicks, func(a, b deviceClick) int { return cmp.Compare(a.sent, b.sent) })
	producer, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(brokers, ",")...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	if err != nil {
		return err
	}
	defer producer.Close()
	start := time.Now()
	for _, c := range clicks {
		if err := wait.For(t.Context(), time.Until(start.Add(time.Duration(c.sent)*time.Second))); err != nil {
			return err
		}
		value := fmt.Appendf(nil, `{"ad":"ad-%d","kind":"click","price":1,"at":%d}`, c.device, start.UnixMilli()+1000*int64(c.at))
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: c.partition, Value: value}).FirstErr(); err != nil {
			return err
		}
	}
	return nil
}
