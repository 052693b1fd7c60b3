package console_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors/codec"
	_ "github.com/millrace/millrace/connectors/codec/avro"
	_ "github.com/millrace/millrace/connectors/codec/protobuf"
	"github.com/millrace/millrace/internal/console/internal/consoletest"
	"github.com/millrace/millrace/internal/console/internal/pipelines"
	"github.com/millrace/millrace/internal/console/internal/search"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/registry"
	"github.com/millrace/millrace/internal/run/launch"
	"github.com/millrace/millrace/internal/schemas/registryclient"
)

// startWithRegistry returns a console with a schema registry, and a function that gives a caller's client of it.
func startWithRegistry(t *testing.T) (fixture, func(client.Cluster) codec.Registry) {
	var schemas *registry.Registry
	clientOf := func(caller client.Cluster) codec.Registry {
		c, _ := registryclient.New(registryclient.Options{URL: "http://built-in/", Transport: schemas.Transport(caller)})
		return c
	}
	f := start(t, consoletest.Options{Authorize: true, Registry: clientOf})
	schemas = registry.New(f.Cluster, nil)
	return f, clientOf
}

func TestRecordsOfRegisteredSchemas(t *testing.T) {
	f, clientOf := startWithRegistry(t)
	for i, subject := range []string{"t-value", "private-value"} {
		text := `syntax = "proto3"; message M { string ` + []string{"name", "secret"}[i] + ` = 1; }`
		if _, err := clientOf(nil).Register(t.Context(), subject, "PROTOBUF", text); err != nil {
			t.Fatal(err)
		}
	}
	f.topic("t", 1, 0)
	f.put("t", 0, []byte("\x00\x00\x00\x00\x01\x00\x0a\x01k"), []byte("\x00\x00\x00\x00\x01\x00\x0a\x03ada"))
	f.put("t", 1, nil, []byte("\x0a\x03bob"), client.Header{Key: []byte(codec.ValueSchemaHeader), Value: []byte("\x00\x00\x00\x00\x01\x00")})
	f.put("t", 2, make([]byte, 8), []byte("\x00\x00\x00\x00\x09"))
	f.put("t", 3, nil, []byte("\x00\x00\x00\x00\x02\x00\x0a\x01x"))
	f.put("t", 4, nil, []byte("\x00\x00\x00\x00\x01\x00\x0a\x88\x27"+strings.Repeat("é", 2500)))

	all := f.page("t", "from=start").Records
	f.equal(`{1 PROTOBUF {"name":"ada"} false }`, *all[0].Value.Decoded)
	f.equal("hex", all[0].Value.Encoding)
	f.equal(`{"name":"bob"}`, all[1].Value.Decoded.JSON)
	f.equal("schema 9: the registry has no such schema", all[2].Value.Decoded.Error)
	f.equal("true", all[2].Key.Decoded == nil)
	f.equal("true", all[4].Value.Decoded.Truncated && strings.HasSuffix(all[4].Value.Decoded.JSON, "é"))
	f.equal("[1]", times(f.page("t", filter(`string(value.name) == "bob"`))))
	f.equal("[0]", times(f.page("t", "key="+url.QueryEscape(`{"name":"k"}`))))

	// A key that is an Avro string was compared with its JSON, quotes and escapes included.
	_, err := clientOf(nil).Register(t.Context(), "named-key", "AVRO", `"string"`)
	f.must(err)
	f.topic("named", 1, 0)
	keys := []string{"k1", `Zoë & "co"`}
	for i, key := range keys {
		f.put("named", int64(i), append([]byte{0, 0, 0, 0, 3, byte(2 * len(key))}, key...), nil)
	}
	for i, key := range keys {
		f.equal(fmt.Sprintf("[%d] [%[1]d]", i), times(f.page("named", "key="+url.QueryEscape(key))), times(f.page("named", filter("key == '"+key+"'"))))
	}

	// A record must not reveal a schema that its reader cannot see.
	f.SetACL(kmsg.ACLPermissionTypeAllow, "alice", kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "t")
	var own, other search.Record
	f.As("alice").Get("/v1/topics/t/partitions/0/records/0", &own)
	f.As("alice").Get("/v1/topics/t/partitions/0/records/3", &other)
	if own.Value.Decoded.JSON == "" || !strings.Contains(other.Value.Decoded.Error, "cannot read any subject") {
		t.Errorf("alice sees %v and %v", own.Value.Decoded, other.Value.Decoded)
	}
}

// A topic of error rows shows the same rows in every format that has a registered schema.
func TestErrorRowsInAnyFormat(t *testing.T) {
	for _, format := range []string{"json", "avro", "protobuf"} {
		t.Run(format, func(t *testing.T) {
			f, clientOf := startWithRegistry(t)
			f.Services = launch.Services{clientOf(nil)}
			f.topic("t", 1, 0)
			f.put("t", 0, nil, []byte("\xffbad"))
			f.put("t", 1, nil, []byte(`{"word": "é<"}`))
			f.RunElsewhere(`pipeline: p
sources: {s: {topic: t, schema: {word: string}}}
operators: {numbers: {from: s, set: {n: int(word)}}}
sinks:
  out: {from: numbers, stdout: {}}
  bad: {from: errors, topic: bad, format: ` + format + `}
`)
			var got []string
			f.Until("both rows are kept", func() bool {
				var kept pipelines.Rejected
				f.Do("GET", "/v1/pipelines/p/rejected", nil, &kept)
				got = nil
				for _, r := range kept.Rows {
					got = append(got, fmt.Sprintln(r.Node, r.Position, r.Cause != "", r.Encoding, r.Record, r.Original))
				}
				return len(got) == 2
			})
			slices.Sort(got)
			f.equal(`numbers t/0:1 true text {"word":"é<"} {"word": "é<"}`+"\ns t/0:0 true base64 /2JhZA==", strings.Join(got, ""))
		})
	}
}
