package topic

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connectorenv"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// What stands beside the values comes with each row. A record in which a wanted part has no
// value of its type is an error; it is none where that part is not read.
func TestRecordParts(t *testing.T) {
	fake, err := kfake.NewCluster(kfake.SeedTopics(2, "t"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fake.Close)
	cl, err := kgo.NewClient(kgo.SeedBrokers(fake.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	trace := func(values ...string) (headers []kgo.RecordHeader) {
		for _, v := range values {
			headers = append(headers, kgo.RecordHeader{Key: "other", Value: []byte("-")}, kgo.RecordHeader{Key: "trace", Value: []byte(v)})
		}
		return headers
	}
	for i, r := range []kgo.Record{
		{Key: []byte("ann"), Headers: trace("first", "last")},
		{Headers: []kgo.RecordHeader{{Key: "trace"}}},
		{Key: []byte{}, Headers: trace("")},
		{Key: []byte("bob\xff")},
		{Key: []byte("cid"), Headers: trace("\xff")},
		{Key: []byte("dan"), Value: []byte("[]"), Headers: trace("lost")},
		{Key: []byte("eve")},
	} {
		r.Topic, r.Partition, r.Timestamp = "t", 1, time.UnixMilli(int64(1000+i))
		if r.Value == nil {
			r.Value = []byte(`{"n":1}`)
		}
		if err := cl.ProduceSync(t.Context(), &r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	for _, c := range []struct {
		parts string
		want  []string
	}{
		{"key headers.trace offset", []string{
			"ann last 0", "(null) (null) 1", "  2", "eve (null) 6",
			"3!the record's key is not UTF-8; key_bytes reads it as it is (record_key_bytes in a query), and a table's key_format decodes it", "4!the record's header trace is not UTF-8", "5!",
		}},
		{"topic partition time", []string{
			"t 1 1970-01-01T00:00:01Z", "t 1 1970-01-01T00:00:01.001Z", "t 1 1970-01-01T00:00:01.002Z", "t 1 1970-01-01T00:00:01.003Z",
			"t 1 1970-01-01T00:00:01.004Z", "t 1 1970-01-01T00:00:01.006Z", "5!",
		}},
		{"headers.none key_bytes", []string{
			"(null) YW5u", "(null) (null)", "(null) ", "(null) Ym9i/w==", "(null) Y2lk", "(null) ZXZl", "5!",
		}},
	} {
		plan, err := SourceSpec.Plan(connectors.SourceInput{Config: config("t", "earliest"), Format: connectors.Format{Name: "json"}, Schema: schema(t, "n:int64")})
		if err != nil {
			t.Fatal(err)
		}
		s, err := plan.New(connectors.Env{}.WithService(connectorenv.RecordParts(strings.Fields(c.parts))).WithService(client.FromKgo(cl)), nil)
		if err != nil {
			t.Fatal(err)
		}
		r, err := s.Open(t.Context(), connectors.Split{ID: "t/1", Partition: 1}, nil)
		if err != nil {
			t.Fatal(err)
		}
		var rows, errors []string
		for end := false; !end; {
			got, err := r.Read(testwait.Context(t))
			if err != nil {
				t.Fatal(err)
			}
			end = got.AtEnd
			for i := range got.Batch.Rows {
				var row []string
				for _, column := range got.Record {
					row = append(row, column.ValueStr(i))
				}
				rows = append(rows, strings.Join(row, " "))
			}
			for _, e := range got.Errors {
				errors = append(errors, fmt.Sprintf("%d!%v", e.Offset, e.Err))
			}
		}
		got := append(rows, errors...)
		if !slices.EqualFunc(got, c.want, strings.HasPrefix) {
			t.Errorf("%s:\n%s\nwant\n%s", c.parts, strings.Join(got, "\n"), strings.Join(c.want, "\n"))
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}
}

// Parts are copied into columns; a record costs no allocation.
func TestRecordPartsDoNotAllocate(t *testing.T) {
	var b record.Builder
	for range 1000 {
		b.Append(1, []byte("some key"), []byte("value"), []record.KV{{Key: []byte("trace"), Value: []byte("some id")}})
	}
	batch := b.Finish(record.Plain())
	p := newParts([]string{"key", "time", "offset", "headers.trace"}, client.TopicPartition{Topic: "t"})
	var r record.Reader
	var rec record.Record
	allocs := testing.AllocsPerRun(500, func() { // many, because other goroutines allocate too
		p.reset()
		if err := r.Reset(batch); err != nil {
			t.Fatal(err)
		}
		for r.Next(&rec) {
			if err := p.check(&rec); err != nil {
				t.Fatal(err)
			}
			p.add(&rec)
		}
	})
	if allocs > 0 || p.key.Len() != 1000 || p.headers[0].column.Len() != 1000 {
		t.Errorf("%v allocations for %d keys and %d headers", allocs, p.key.Len(), p.headers[0].column.Len())
	}
}
