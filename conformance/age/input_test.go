//go:build linux

package age

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// leastTimes holds the configs that shrink with the days, and how far. Readers need tombstones for some real time.
var leastTimes = map[string]time.Duration{
	"segment.ms":            2 * time.Second,
	"max.compaction.lag.ms": 2 * time.Second,
	"delete.retention.ms":   10 * time.Second,
}

// feed gives the day's orders to the topic and the folder, and calls the webhook.
func (s *site) feed() {
	var records []*kgo.Record
	var file strings.Builder
	for _, o := range s.model.nextDay(s.edits) {
		line := fmt.Appendf(nil, `{"id": %d, "item": %d, "amount": %d, "at": %d}`, o.id, o.item, o.amount, o.at.UnixMilli())
		records = append(records, &kgo.Record{Topic: "orders", Value: line, Timestamp: s.model.midnight(s.day)})
		fmt.Fprintf(&file, "%s\n", line)
	}
	s.must(s.client.ProduceSync(s.t.Context(), records...).FirstErr())
	s.write(fileOf(s.day), file.String())
	s.until(func() error { return s.hooks.send(s.day) })
}

func fileOf(day int) string { return fmt.Sprintf("logs/%04d.jsonl", day) }

// expireInput leaves a week of input, including today. A file also stays until its window has closed.
func (s *site) expireInput() {
	s.setConfig("orders", "retention.ms", time.Since(s.model.midnight(s.day-week).Add(12*time.Hour)))
	for ; s.oldestFile <= s.day-week && s.oldestFile < s.topics.keys("logs-days"); s.oldestFile++ {
		s.must(os.Remove(s.path(fileOf(s.oldestFile))))
	}
}

// awaitRetention waits until yesterday's expireInput has had its effect on the topic.
func (s *site) awaitRetention() {
	want := int64((s.day - week) * ordersPerDay)
	s.until(func() error {
		starts, err := s.admin.ListStartOffsets(s.t.Context(), "orders")
		if got := starts["orders"][0].Offset; err == nil && got != want {
			return fmt.Errorf("the orders start at offset %d, want %d", got, want)
		}
		return err
	})
}

// compressConfigs converts the times of new compacted topics from days to dayLength.
func (s *site) compressConfigs() {
	listed, err := s.admin.ListTopics(s.t.Context())
	s.must(err)
	described, err := s.admin.DescribeTopicConfigs(s.t.Context(), listed.Names()...)
	s.must(err)
	for _, topic := range described {
		configs := map[string]string{}
		for _, c := range topic.Configs {
			configs[c.Key] = c.MaybeValue()
		}
		if s.compressed[topic.Name] || configs["cleanup.policy"] != "compact" {
			continue
		}
		s.compressed[topic.Name] = true
		for key, least := range leastTimes {
			if topic.Name == "shop-best" && key == "delete.retention.ms" {
				continue // or on a slow machine, markers expire between two views, and the console has to read it all
			}
			ms, err := strconv.ParseFloat(configs[key], 64)
			s.must(err)
			if length := ms / (24 * 3600e3); length < float64(*days) {
				s.setConfig(topic.Name, key, max(least, time.Duration(length*float64(dayLength))))
			}
		}
	}
}

func (s *site) setConfig(topic, key string, d time.Duration) {
	s.until(func() error {
		answers, err := s.admin.AlterTopicConfigs(s.t.Context(), []kadm.AlterConfig{{Name: key, Value: new(fmt.Sprint(d.Milliseconds()))}}, topic)
		if err == nil && answers[0].Err != nil {
			s.t.Fatalf("set %s of %s: %v: %s", key, topic, answers[0].Err, answers[0].ErrMessage)
		}
		return err
	})
}
