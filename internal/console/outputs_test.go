package console_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/console/internal/consoletest"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/outputs"
)

const charted = `pipeline: shop
zone: America/Lima
sources:
  orders: {topic: orders, schema: {city: string, at: timestamp, user: {tags: [string]}}, event_time: {field: at, out_of_order: 0s}}
operators:
  known: {from: orders, filter: 'city != "${SECRET}"'}
  hourly: {from: known, aggregate: {by: city, window: {tumbling: 1h}, compute: {n: count()}, emit: on_change}}
sinks:
  hours: {from: hourly, topic: hours, format: {csv: {delimiter: ";"}}}
  copy: {from: orders, topic: copy}
charts:
  orders: {from: hourly, show: line, y: n, by: city, last: 1d, unit: orders}
`

func TestOutputs(t *testing.T) {
	t.Parallel()
	s := consoletest.Start(t, consoletest.Options{Authorize: true})
	want(t, s, "/shop/outputs", 404, "unknown_pipeline")
	stop := s.RunElsewhere(charted)
	var o *outputs.Outputs
	s.Until("the worker has described its outputs", func() bool {
		o, _ = outputs.Read(t.Context(), s.Cluster, "shop")
		return o != nil
	})
	stop()
	if configs, err := client.New(s.Cluster, client.Options{}).TopicConfigs(t.Context(), "hours"); err != nil || configs["segment.ms"] != "3600000" || configs["min.cleanable.dirty.ratio"] != "0.1" {
		t.Errorf("the table's topic has %v, %v", configs, err)
	}
	want(t, s, "/shop/outputs", 200, `"options":{"delimiter":";","zone":"America/Lima"}`, `"sink":"hours"`, "!"+consoletest.Secret, "!unreadable",
		`"table":true,"from":"hourly","key":["city","window_start"],"time":"window_start","windows":"open","step":"1h","grid":"tumbling 1h0m0s","final":"final"`)
	if sink, err := o.Sink("orders"); err != nil || sink.Schema().String() != "{city: string, at: timestamp(ms), user: {tags: [string]}}" {
		t.Errorf("the sink of orders: %+v, %v", sink, err)
	}
	for name, text := range map[string]string{"known": "known_topic: {from: known, topic: shop-known}", "hourli": "did you mean hourly?"} {
		if _, err := o.Sink(name); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%s: %v", name, err)
		}
	}

	want(t, s.As("anna"), "/shop/outputs", 403, "needs read on topic shop.pipeline-status")
	s.SetACL(allow, "anna", read, topic, "shop.pipeline-status")
	want(t, s.As("anna"), "/shop/outputs", 200, "hours")

	p := client.New(s.Cluster, client.Options{}).NewProducer(client.ProducerOptions{})
	defer p.Close()
	record, _ := o.Encode()
	for _, c := range []struct {
		old, new string
		status   int
		text     string
	}{
		{`"delimiter"`, `"file"`, 200, `format option file`},
		{`"int64"`, `"int256"`, 200, `"unreadable"`},
		{`"key":["city"`, `"key":["town"`, 200, `no column town`},
		{`"sinks"`, `"later":1,"sinks"`, 200, `!unreadable`},
		{`"topic":"hours"`, `"topic":"../hours.csv"`, 422, "invalid_outputs"},
		{`"name":"copy"`, `"name":"\u001b[2J"`, 422, "invalid_outputs"},
		{`"query":"`, `"query":"source=other&`, 422, "not a query of one of the sinks"},
		{`America/Lima`, `../Lima`, 422, "time zone"},
		{`{`, `[`, 422, "invalid_outputs"},
		{string(record), ``, 200, `"sinks":[],"charts":[]`},
	} {
		value := strings.Replace(string(record), c.old, c.new, 1)
		if err := errors.Join(p.Append("shop.pipeline-status", 0, 1, []byte(outputs.Key), []byte(value)), p.Flush(t.Context())); err != nil {
			t.Fatal(err)
		}
		want(t, s, "/shop/outputs", c.status, c.text)
	}
}
