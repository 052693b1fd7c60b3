package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	_ "github.com/millrace/millrace/connectors/codec/avro"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
)

// The keys and partitions are the results of the serializers and the default partitioner of Kafka's Java client 3.9.
func TestBinaryKeysLieWhereJavaPutsThem(t *testing.T) {
	for format, vectors := range map[string][]struct {
		n         int64
		partition int32
		key       string
	}{
		"int32": {
			{0, 79, "\x00\x00\x00\x00"},
			{1, 24, "\x00\x00\x00\x01"},
			{-1, 55, "\xff\xff\xff\xff"},
			{4711, 18, "\x00\x00\x12\x67"},
			{2147483647, 64, "\x7f\xff\xff\xff"},
			{-2147483648, 48, "\x80\x00\x00\x00"},
		},
		"int64": {
			{0, 2, "\x00\x00\x00\x00\x00\x00\x00\x00"},
			{1, 45, "\x00\x00\x00\x00\x00\x00\x00\x01"},
			{-1, 39, "\xff\xff\xff\xff\xff\xff\xff\xff"},
			{4711, 69, "\x00\x00\x00\x00\x00\x00\x12\x67"},
			{9223372036854775807, 23, "\x7f\xff\xff\xff\xff\xff\xff\xff"},
			{-9223372036854775808, 76, "\x80\x00\x00\x00\x00\x00\x00\x00"},
		},
	} {
		t.Run(format, func(t *testing.T) {
			inLetterSite(t, "topic: in, schema: {n: int64}, record: {at: time}, event_time: {field: at, out_of_order: 0s}", `operators: {m: {from: s, drop: [at]}}
sinks: {o: {from: m, topic: {name: many, timestamp: event_time, key_format: `+format+`}, key: n}}`, func(t *testing.T, s *letterSite) {
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "many", Partitions: 97}))
				var want []client.Message
				for _, v := range vectors {
					m := s.sendWhole("in", wholeRecord("null", fmt.Sprintf(`{"n":%d}`, v.n)))[0]
					m.Partition, m.Key = v.partition, []byte(v.key)
					want = append(want, m)
				}
				s.deploy("", Options{})
				s.expectWhole("many", want...)
			})
		})
	}
}

// lastRecords returns the key and value of the last record of each key, sorted.
func (s *site) lastRecords(topic string) (texts []string) {
	s.t.Helper()
	last := map[string]string{}
	for _, text := range s.readWhole(topic) {
		fields := strings.Fields(text)
		last[fields[2]] = fields[3]
	}
	for key, value := range last {
		texts = append(texts, strings.NewReplacer(`\"`, `"`, `"/false`, "", `"/true`, "deleted").Replace(key[1:]+" "+value[1:]))
	}
	slices.Sort(texts)
	return texts
}

func (s *site) expectLastRecords(topic string, want ...string) {
	s.t.Helper()
	if got := s.lastRecords(topic); !slices.Equal(got, want) {
		s.t.Errorf("%s has\n%s\nwant\n%s", topic, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestTablesWithPlainKeyFormats(t *testing.T) {
	const sinks = `sinks:
  small: {from: s, topic: {name: small, key_format: int32}}
  objects: {from: s, topic: {name: objects, key_format: json}}
  dead: {from: errors, topic: dead}`
	inLetterSite(t, "topic: {name: in, key_format: int64}, schema: {id: int64, v: int64}, table: id", sinks, func(t *testing.T, s *letterSite) {
		const one, minusTwo, large = "\x00\x00\x00\x00\x00\x00\x00\x01", "\xff\xff\xff\xff\xff\xff\xff\xfe", "\x00\x00\x00\x00\x80\x00\x00\x00"
		s.sendWhole("in", wholeRecord(one, `{"v":1}`), wholeRecord("1", `{"v":0}`), wholeRecord(minusTwo, `{"v":2}`), wholeRecord(large, `{"v":3}`))
		s.deploy("", Options{})
		s.awaitLetters(2)
		for _, want := range []string{"key_format int64 reads 8", "id is 2147483648, which is out of the range of int32"} {
			if letters := strings.Join(s.rows("dead"), "\n"); !strings.Contains(letters, want) {
				t.Errorf("the letters lack %q:\n%s", want, letters)
			}
		}
		s.sendWhole("in", wholeRecord(one, "null"))
		small := []string{`\x00\x00\x00\x01 deleted`, `\xff\xff\xff\xfe {"id":-2,"v":2}`}
		s.expectLastRecords("small", small...)
		s.expectLastRecords("objects", `{"id":-2} {"id":-2,"v":2}`, `{"id":1} deleted`, `{"id":2147483648} {"id":2147483648,"v":3}`)

		s.halt()
		s.must(Rewind(t.Context(), s.options(s.file, Options{}), time.Time{}, PauseInfo{}))
		s.deploy("", Options{})
		s.expectLastRecords("small", small...)

		s.nodes = strings.Replace(sinks, "key_format: json", "key_format: int64", 1)
		s.halt()
		s.refused(s.version(""), Options{}, "another table or key", "--rebuild-state objects")
		s.deploy("", Options{State: &StatePolicy{Rebuild: []string{"objects"}}})
		s.expectLastRecords("objects", `\x00\x00\x00\x00\x80\x00\x00\x00 {"id":2147483648,"v":3}`, `\xff\xff\xff\xff\xff\xff\xff\xfe {"id":-2,"v":2}`,
			`{"id":-2} deleted`, `{"id":1} deleted`, `{"id":2147483648} deleted`)
	})
}

func TestJSONKeys(t *testing.T) {
	inLetterSite(t, "topic: {name: in, key_format: json}, schema: {id: int64|null, v: int64}, table: id", `operators: {n: {from: s, aggregate: {by: [v, id], compute: {n: count()}}}}
sinks: {o: {from: n, topic: {name: pairs, key_format: json}}, b: {from: s, topic: {name: binary, key_format: int64}}, dead: {from: errors, topic: dead}}`, func(t *testing.T, s *letterSite) {
		s.sendWhole("in", wholeRecord(`{"id":1}`, `{"v":5}`), wholeRecord("2", `{"v":6}`), wholeRecord(`3,"x":1`, `{"v":7}`), wholeRecord(`{"id":null}`, `{"v":8}`))
		s.deploy("", Options{})
		s.awaitLetters(2)
		for _, want := range []string{"it is not JSON", "id is null, which a binary integer cannot be"} {
			if letters := strings.Join(s.rows("dead"), "\n"); !strings.Contains(letters, want) {
				t.Errorf("the letters lack %q:\n%s", want, letters)
			}
		}
		pairs := []string{`{"v":5,"id":1} {"v":5,"id":1,"n":1}`, `{"v":6,"id":2} {"v":6,"id":2,"n":1}`, `{"v":8,"id":null} {"v":8,"id":null,"n":1}`}
		s.expectLastRecords("pairs", pairs...)
		s.sendWhole("in", wholeRecord(` {"id": 2}`, "null"))
		s.expectLastRecords("pairs", pairs[0], `{"v":6,"id":2} deleted`, pairs[2])
	})
}

func TestKeyFormatIsRefused(t *testing.T) {
	for sink, want := range map[string]string{
		"int32}, key: s":                             "needs a key of one int64 column",
		"int64}, key: [n, s]":                        "needs a key of one int64 column",
		"{name: json, subject: x}}, key: s":          "has no option subject",
		"{name: int64, time_format: epoch}}, key: n": "has no option time_format",
	} {
		file := "pipeline: p\nsources: {s: {topic: in, schema: {n: int64, s: string}}}\nsinks: {o: {from: s, topic: {name: out, key_format: " + sink + "}}\n"
		if _, err := dsl.Parse("p.yaml", []byte(file), dsl.Catalog{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%sgives %v, want %q", file, err, want)
		}
	}
}

// A table's sink that got a key_format of the registry kept each row twice, under its old key and its new key.
func TestAnotherKeyFormatIsAnotherKey(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		const file = "pipeline: p\nsources: {in: {topic: in, schema: {v: int64}}}\noperators: {last: {from: in, table: {key: v}}}\nsinks: {out: {from: last, topic: out}}\n"
		s.add(1)
		w := s.start(file, Options{})
		time.Sleep(5 * time.Second)
		s.must(w.stop())
		states, err := PlanState(t.Context(), s.options(strings.Replace(file, "topic: out", "topic: {name: out, key_format: avro}", 1), Options{}))
		s.must(err)
		if !slices.ContainsFunc(states, func(o OperatorState) bool { return o.Operator == "out" && o.Refused }) {
			t.Errorf("the plan is %+v", states)
		}
	})
}
