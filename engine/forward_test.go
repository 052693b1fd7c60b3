package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/typed"
)

// wholeRecord returns a record with pairs of headers. The text "null" stands for a null.
func wholeRecord(key, value string, headers ...string) client.Message {
	orNull := func(text string) []byte {
		if text == "null" {
			return nil
		}
		return []byte(text)
	}
	m := client.Message{TimestampMs: time.Now().UnixMilli() - 1234, Key: orNull(key), Value: orNull(value)}
	for pair := range slices.Chunk(headers, 2) {
		m.Headers = append(m.Headers, client.Header{Key: []byte(pair[0]), Value: orNull(pair[1])})
	}
	return m
}

func wholeText(m client.Message) string {
	text := fmt.Sprintf("%d %d %q/%t %q/%t", m.Partition, m.TimestampMs, m.Key, m.Key == nil, m.Value, m.Value == nil)
	for _, h := range m.Headers {
		text += fmt.Sprintf(" %q=%q/%t", h.Key, h.Value, h.Value == nil)
	}
	return text
}

func (s *site) sendWhole(topic string, records ...client.Message) []client.Message {
	s.t.Helper()
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	_, err := p.AppendAll(topic, records)
	s.must(err)
	s.must(p.Flush(s.t.Context()))
	return records
}

// readWhole lets the workers come to rest, and returns the wholeText of a topic's records, partition by partition.
func (s *site) readWhole(topic string) (texts []string) {
	s.t.Helper()
	time.Sleep(3 * time.Second)
	n, err := s.client.Partitions(s.t.Context(), topic)
	s.must(err)
	reader := logrange.Reader{Client: s.client, Options: client.FetcherOptions{Isolation: client.ReadCommitted}}
	for _, tp := range logrange.Partitions(topic, int(n)) {
		starts, ends, err := logrange.Bounds(s.t.Context(), s.client, client.LastStable, tp)
		s.must(err)
		s.must(reader.Read(s.t.Context(), starts, ends, func(_ client.TopicPartition, r *client.Records) error {
			m := client.Message{Partition: tp.Partition, TimestampMs: r.Timestamp, Key: r.Key, Value: r.Value}
			for h := r.Headers(); h.Next(); {
				m.Headers = append(m.Headers, h.KV)
			}
			texts = append(texts, wholeText(m))
			return nil
		}))
	}
	return texts
}

func (s *site) expectWhole(topic string, records ...client.Message) {
	s.t.Helper()
	var want []string
	for _, m := range slices.SortedStableFunc(slices.Values(records), func(a, b client.Message) int { return int(a.Partition - b.Partition) }) {
		want = append(want, wholeText(m))
	}
	if got := s.readWhole(topic); !slices.Equal(got, want) {
		s.t.Errorf("%s has\n%s\nwant\n%s", topic, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// A filter between topics lost keys, headers and fields, and scattered a key's records.
func TestForwardKeepsEveryByte(t *testing.T) {
	inLetterSite(t, "topic: wide", `sinks:
  created: {from: s, topic: {name: created, forward: true}}
  fewer: {from: s, topic: {name: fewer, forward: true}}
  keyed: {from: s, topic: {name: keyed, forward: true, partition_by: key}}`, func(t *testing.T, s *letterSite) {
		s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "fewer", Partitions: 2}, client.TopicSpec{Name: "keyed", Partitions: 7}))
		s.setConfig("wide", "retention.ms", "-1")
		in := []client.Message{
			wholeRecord("", ""), wholeRecord("null", "null"), wholeRecord("k", "null", "h", "1"), wholeRecord("null", "text\r\n"),
			wholeRecord("\xff", "\x00\xfe", "h", "1", "", "", "h", "null", "h", "\xff"),
			wholeRecord("k", "v", "TraceParent", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"),
		}
		in[0].TimestampMs, in[3].TimestampMs = -1, 0
		in = slices.Repeat(in, 30)
		for i := range in {
			in[i].Partition = 3
		}
		s.sendWhole("wide", in...)
		s.deploy("", Options{})
		s.expectWhole("created", in...)
		if configs, err := s.client.TopicConfigs(t.Context(), "created"); configs["retention.ms"] != "-1" {
			t.Errorf("the new topic has %v, %v", configs, err)
		}
		for i, m := range in {
			if m.Key != nil {
				in[i].Partition = record.Partition(m.Key, 7)
			}
		}
		s.expectWhole("keyed", in...)
		for i := range in {
			in[i].Partition = 1
		}
		s.expectWhole("fewer", in...)
	})
}

func TestForwardRoutesTombstones(t *testing.T) {
	inLetterSite(t, "topic: in, schema: {v: int64, at: timestamp}, event_time: at, record: {k: key, h: headers.h, deleted: tombstone}", `operators:
  f: {from: s, filter: not (h == "no" or 10 / v < 0)}
  r: {from: f, split: {a: k == "a", big: v > 5}}
  live: {from: s, filter: not deleted and v > 5}
  count: {from: s, aggregate: {compute: {n: count()}}}
sinks:
  a: {from: r.a, topic: {name: a, forward: true}}
  big: {from: r.big, topic: {name: big, forward: true}}
  all: {from: [r.rest, r.big, r.a], topic: {name: all, forward: true}}
  live: {from: live, topic: {name: live, forward: true}}
  count: {from: count, topic: out}`, func(t *testing.T, s *letterSite) {
		in := s.sendWhole("in", wholeRecord("b", `{"v":1,"at":1}`, "h", "yes"), wholeRecord("b", "null"), wholeRecord("b", `{"v":9,"at":2}`, "h", "yes"),
			wholeRecord("a", "null", "h", "yes"), wholeRecord("a", `{"v":1,"at":3}`, "h", "yes"), wholeRecord("a", "null", "h", "no"))
		s.deploy("", Options{})
		s.expectWhole("a", in[3:5]...)
		s.expectWhole("big", in[1:3]...)
		s.expectWhole("all", in[:5]...)
		s.expectWhole("live", in[2])
		s.wantRows("out", `{"n":3}`)

		s.must(Rewind(t.Context(), s.options(s.file, Options{}), time.Time{}, PauseInfo{}))
		s.deploy("", Options{})
		s.expectWhole("all", slices.Repeat(in[:5], 2)...)
	})
}

func TestForwardMergesSources(t *testing.T) {
	inLetterSite(t, "topic: in, schema: {v: int64}, record: {k: key}}, t: {topic: wide, schema: {k: string}, record: {v: int(key)}", `operators: {f: {from: [s, t], filter: v > 1}}
sinks: {o: {from: f, topic: {name: out, forward: true}}, dead: {from: errors, topic: dead}}`, func(t *testing.T, s *letterSite) {
		first := s.sendWhole("in", wholeRecord("1", `{"v":2}`), wholeRecord("1", "null"))
		s.deploy("", Options{})
		s.expectWhole("out", first...)
		second := s.sendWhole("wide", wholeRecord("2", "null"), wholeRecord("2", `{"k":""}`), wholeRecord("1", "null"), wholeRecord("x", "null"))
		s.expectWhole("out", append(first, second[:2]...)...)
		s.awaitLetters(1)
	})
}

func TestForwardToATopicPerRecord(t *testing.T) {
	inLetterSite(t, plainSource+", record: {k: key}", `sinks:
  by_value: {from: s, topic: {name: v-, suffix: v, forward: true}}
  by_key: {from: s, topic: {name: k-, suffix: k, forward: true}}
  dead: {from: errors, topic: v-dead}`, func(t *testing.T, s *letterSite) {
		old := s.sendWhole("in", wholeRecord("a", `{"v":"x"}`))
		s.deploy("", Options{})
		s.expectWhole("v-x", old...)
		s.deploy("", Options{})
		in := s.sendWhole("in", wholeRecord("b", `{"v":"y"}`), wholeRecord("a", "null"), wholeRecord("a", `{"v":"y"}`))
		s.expectWhole("v-x", old[0], in[1])
		s.expectWhole("v-y", in...)
		s.expectWhole("k-b", in[0])
		s.expectWhole("v-dead")
	})
}

func TestForwardReplaysWholeRecords(t *testing.T) {
	inLetterSite(t, plainSource+", record: {k: key}", `operators: {f: {from: s, filter: k != nil}}
sinks: {o: {from: f, topic: {name: out, forward: true}}, dead: {from: errors, topic: dead}}`, func(t *testing.T, s *letterSite) {
		s.sendWhole("in", wholeRecord("gone", "?"))
		s.deploy("", Options{})
		s.awaitLetters(1)
		s.trim("in")
		in := s.sendWhole("in", wholeRecord("", "\xff\x00", "h", "", "h", "null", "", "\xfe"), wholeRecord("\xff", "null"), wholeRecord("k", ""))
		s.awaitLetters(4)
		if letter := s.rows("dead")[1]; !strings.Contains(letter, `"raw":"/wA="`) {
			t.Errorf("the letter is %s", letter)
		}
		s.source = "topic: in, record: {k: key_bytes}"
		s.deploy("", Options{})
		if refused := s.replay(ErrorFilter{}, 3, 0, 0, 0).Unreplayable; len(refused) != 1 || !strings.Contains(refused[0].Reason, "lacks its headers") {
			t.Errorf("the preview refuses %v", refused)
		}
		s.expectWhole("out", in...)
	})
}

func TestForwardReplacesAWritersWatermark(t *testing.T) {
	inLetterSite(t, "topic: wide, schema: {at: timestamp}", "sinks: {o: {from: s, topic: {name: out, forward: true}}}", func(t *testing.T, s *letterSite) {
		tag := sinkwatermark.HeaderValue{Writer: sinkwatermark.Writer{Pipeline: "upstream"}}.Append(nil)
		plain, tagged := wholeRecord("k", `{"at":1}`), wholeRecord("k", `{"at":1}`, sinkwatermark.Header, string(tag))
		s.sendWhole("wide", tagged)
		s.deploy("", Options{})
		s.expectWhole("out", plain)
		s.source += ", event_time: at"
		s.deploy("", Options{})
		for i, record := range []client.Message{plain, tagged} { // the sink merges partitions, so both need its own
			s.sendWhole("wide", record)
			if last := s.readWhole("out")[1+i]; !strings.Contains(last, sinkwatermark.Header+`"="p `) || strings.Contains(last, "upstream") {
				t.Errorf("the record is %s", last)
			}
		}
	})
}

func TestBytesKeepNullApartFromEmpty(t *testing.T) {
	inLetterSite(t, "topic: in, format: bytes, schema: {v: bytes|null}, record: {k: key_bytes, at: time}, event_time: at", `operators: {m: {from: s, drop: [at]}}
sinks: {o: {from: m, topic: {name: out, timestamp: event_time}, format: bytes, key: k}}`, func(t *testing.T, s *letterSite) {
		in := s.sendWhole("in", wholeRecord("", ""), wholeRecord("\xff", "null"), wholeRecord("null", "\x00\xff\r\n"))
		s.deploy("", Options{})
		s.expectWhole("out", in...)
	})
}

// withValue returns a record with another value.
func withValue(m client.Message, value string) client.Message {
	m.Value = []byte(value)
	return m
}

// A mask between topics lost keys, headers and timestamps, and the first tombstone stopped the run.
func TestForwardEditsValues(t *testing.T) {
	inLetterSite(t, "topic: in, schema: {user: {email: string}, n: int64}, record: {k: key}", `operators:
  masked: {from: s, set: {user.email: mask(user.email), n: 6 % n}}
  slim: {from: masked, drop: [k]}
  query: {sql: "SELECT n + 1 AS m FROM s WHERE k <> 'b'"}
sinks:
  o: {from: slim, topic: {name: out, forward: true}, format: json}
  headed: {from: masked, topic: {name: headed, forward: true, headers: {h: user.email, k: upper(k)}}, format: csv}
  queried: {from: query, topic: {name: queried, forward: true}, format: json}
  raw: {from: s, topic: {name: raw, forward: true}}
  dead: {from: errors, topic: dead}`, func(t *testing.T, s *letterSite) {
		in := s.sendWhole("in", wholeRecord("a", `{"user":{"email":"a@b"},"n":4}`, "h", "1", "x", "null"), wholeRecord("a", "null", "h", "2"),
			wholeRecord("b", `{"user":{"email":"b"},"n":0}`), wholeRecord("b", "null"), wholeRecord("c", `{"user":{"email":"c"},"n":5}`, "__value_schema_id", "old"))
		s.deploy("", Options{})
		s.expectWhole("raw", in...)
		in[4].Headers = nil
		s.expectWhole("out", withValue(in[0], `{"user":{"email":"***"},"n":2}`), in[1], in[3], withValue(in[4], `{"user":{"email":"*"},"n":1}`))
		s.expectWhole("queried", withValue(in[0], `{"m":5}`), in[1], withValue(in[4], `{"m":6}`))
		s.awaitLetters(1)
		headed := []client.Message{
			wholeRecord("a", "***,2,a", "x", "null", "h", "***", "k", "A"), wholeRecord("a", "null", "k", "A"),
			wholeRecord("b", "null", "k", "B"), wholeRecord("c", "*,1,c", "h", "*", "k", "C"),
		}
		for i := range headed {
			headed[i].TimestampMs = in[0].TimestampMs
		}
		s.expectWhole("headed", headed...)
	})
}

// The guide's example, through restarts.
func TestForwardMasksOneNestedField(t *testing.T) {
	inLetterSite(t, `topic: wide, schema: {contact: {email: string, "*": json}, "*": json}`, `operators: {m: {from: s, set: {contact.email: mask(contact.email)}}}
sinks: {o: {from: m, topic: {name: public, forward: true}, format: json}}`, func(t *testing.T, s *letterSite) {
		s.setPolicy("wide", "compact")
		var want []client.Message
		for partition := range int32(4) {
			value := `{"contact":{"email":"%s","tags":[1,null]},"id":12345678901234567890123}`
			set, deleted := wholeRecord("k", fmt.Sprintf(value, "a@b"), "h", "1"), wholeRecord("gone", "null")
			set.Partition, deleted.Partition = partition, partition
			s.sendWhole("wide", deleted, set)
			want = append(want, deleted, withValue(set, fmt.Sprintf(value, "***")))
			s.deploy("", Options{})
		}
		s.expectWhole("public", want...)
		if configs, err := s.client.TopicConfigs(t.Context(), "public"); configs["cleanup.policy"] != "compact" {
			t.Errorf("the new topic has %v, %v", configs, err)
		}
	})
}

func TestForwardMergesEditedBranches(t *testing.T) {
	inLetterSite(t, "topic: in, schema: {v: int64}", `operators:
  r: {from: s, split: {odd: v % 2 == 1}}
  odd: {from: r.odd, map: {w: -v, way: '"odd"'}}
  even: {from: r.rest, map: {way: '"even"', w: v * 10}}
  both: {from: [even, odd], set: {w: w + 1}}
  positive: {from: both, filter: w > 0}
  three: {from: s, filter: v == 3}
  same: {from: three, map: {w: -v, way: '"odd"'}}
  other: {from: three, map: {w: v, way: '"odd"'}}
sinks:
  all: {from: both, topic: {name: all, forward: true}, format: csv}
  positive: {from: positive, topic: {name: positive, forward: true}, format: csv}
  ways: {from: [odd, even], topic: {name: way-, suffix: way, forward: true}, format: csv}
  agree: {from: [odd, same], topic: {name: agree, forward: true}, format: csv}
  differ: {from: [odd, other], topic: {name: differ, forward: true}, format: csv}
  dead: {from: errors, topic: dead}`, func(t *testing.T, s *letterSite) {
		in := s.sendWhole("in", wholeRecord("k", `{"v":1}`), wholeRecord("k", `{"v":2}`), wholeRecord("k", "null"), wholeRecord("k", `{"v":3}`), wholeRecord("k", `{"v":4}`))
		s.deploy("", Options{})
		s.expectWhole("all", withValue(in[0], "odd,0"), withValue(in[1], "even,21"), in[2], withValue(in[3], "odd,-2"), withValue(in[4], "even,41"))
		s.expectWhole("positive", withValue(in[1], "even,21"), in[2], withValue(in[4], "even,41"))
		odd := []client.Message{withValue(in[0], "-1,odd"), in[2], withValue(in[3], "-3,odd")}
		s.expectWhole("way-odd", odd...)
		s.expectWhole("way-even", withValue(in[1], "20,even"), in[2], withValue(in[4], "40,even"))
		s.expectWhole("agree", odd...)
		s.expectWhole("differ", odd[:2]...)
		s.awaitLetters(1)
		if letter := s.rows("dead")[0]; !strings.Contains(letter, "with different values") {
			t.Errorf("the letter is %s", letter)
		}
	})
}

func TestForwardRoutesTombstonesByComputedColumns(t *testing.T) {
	inLetterSite(t, "topic: in, schema: {v: int64}, record: {h: headers.h}", `operators:
  m: {from: s, map: {w: v, o: '{tenant: lower(h ?? "")}', p: '{big: v > 1}'}}
  f: {from: m, filter: o.tenant != "c" and p.big}
  slim: {from: f, map: {w: w}}
sinks:
  o: {from: slim, topic: {name: out, forward: true}, format: json}
  tenants: {from: m, topic: {name: t-, suffix: o.tenant, forward: true}, format: json}`, func(t *testing.T, s *letterSite) {
		in := s.sendWhole("in", wholeRecord("k", "null", "h", "A"), wholeRecord("k", "null", "h", "C"), wholeRecord("k", `{"v":2}`, "h", "B"), wholeRecord("k", "null"))
		s.deploy("", Options{})
		s.expectWhole("out", in[0], withValue(in[2], `{"w":2}`), in[3])
		s.expectWhole("t-a", in[0], in[3])
	})
}

func init() {
	verb, err := typed.Lookup("doubled", "", func(_ context.Context, n int64) (int64, error) { return 2 * n, nil })
	if err != nil {
		panic(err)
	}
	operators.Register(verb)
}

func TestForwardBehindALookup(t *testing.T) {
	inLetterSite(t, "topic: in, schema: {v: int64}, record: {k: key}", `operators:
  l: {from: s, doubled: v}
  f: {from: l, filter: k != "c" and doubled > 2}
sinks: {o: {from: f, topic: {name: out, forward: true}, format: csv}}`, func(t *testing.T, s *letterSite) {
		in := s.sendWhole("in", wholeRecord("a", `{"v":1}`), wholeRecord("a", "null"), wholeRecord("b", `{"v":2}`), wholeRecord("c", "null"))
		s.deploy("", Options{})
		s.expectWhole("out", in[1], withValue(in[2], "2,b,4"))
	})
}

// A filter between keyed topics dropped the keys, so the records of each key were scattered over all partitions.
func TestRowsKeepTheirKeys(t *testing.T) {
	inLetterSite(t, "topic: in, schema: {v: [int64]}", `operators:
  each: {from: s, unnest: v}
  some: {from: each, filter: v != 2}
sinks:
  kept: {from: some, topic: wide}
  routed: {from: some, topic: {name: by-, suffix: '"value"'}}
  keyed: {from: some, topic: keyed, key: v}
  keyless: {from: some, topic: keyless, key: []}
  dead: {from: s.errors, topic: dead}`, func(t *testing.T, s *letterSite) {
		s.sendWhole("in", wholeRecord("a", `{"v":[1,2,3]}`), wholeRecord("b", "{"), wholeRecord("null", `{"v":[4]}`), wholeRecord("", `{"v":[5]}`), wholeRecord("c", `{"v":[6]}`))
		s.deploy("", Options{})
		kept := []string{`""/false "{\"v\":5}"`, `""/true "{\"v\":4}"`, `"a"/false "{\"v\":1}"`, `"a"/false "{\"v\":3}"`, `"c"/false "{\"v\":6}"`}
		for topic, want := range map[string][]string{"wide": kept, "by-value": kept, "keyed": {`"1"/false`}, "keyless": {`""/true "{\"v\":1}"`}} {
			got := s.readWhole(topic)
			if len(got) != 5 || !hasAll(strings.Join(got, "\n"), want) {
				t.Errorf("%s has %s, want %s", topic, got, want)
			}
		}
		for _, text := range s.readWhole("wide") {
			if strings.Contains(text, `"a"/`) && !strings.HasPrefix(text, fmt.Sprint(record.Partition([]byte("a"), 4), " ")) {
				t.Errorf("a record is not in the partition of its key: %s", text)
			}
		}
	})
}
