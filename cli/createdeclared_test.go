package cli

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func avroRecord(fields string) string {
	return `{"type": "record", "name": "R", "fields": [` + fields + `]}`
}

// create advised a table without key_format, whose tombstones then deleted nothing.
func TestCreateReadsTombstonesByTheirRegisteredKeys(t *testing.T) {
	t.Parallel()
	brokers, _ := withRegistry(t, "")
	for _, c := range []struct{ format, extension, keySchema, schema, key, column string }{
		{"avro", "avsc", avroRecord(`{"name": "k", "type": "long"}`), avroRecord(`{"name": "ad", "type": "string"}`), `{"k":1}`, "k"},
		{"protobuf", "proto", `syntax = "proto3"; message K { int64 id = 1; }`, clickProto, `{"id":1}`, "id"},
		{"json_schema", "json", `{"type": "integer"}`, `{"type": "object", "properties": {"ad": {"type": "string"}}}`, "1", "key"},
	} {
		millrace(t, c.key+` {"ad":"a"}`+"\n"+c.key+"\n", "produce", c.format, "-b", brokers, "-K", " ", "-Z",
			"--schema", file(t, "v."+c.extension, c.schema), "--key-schema", file(t, "k."+c.extension, c.keySchema)).want(t, 0)
		o := millrace(t, "", "create", c.format, "-b", brokers, "--out", "-")
		o.want(t, 0, "key_format: "+c.format, "key:\n        - "+c.column+"\n")
		millrace(t, "", "lint", "--connect", file(t, "p.yaml", o.stdout), "-b", brokers).want(t, 0, "is valid")
	}
}

// The table kept its deleted rows in silence, and once key_format was added, a rebuild was "not needed".
func TestAddingKeyFormatAllowsARebuild(t *testing.T) {
	t.Parallel()
	brokers, _ := withRegistry(t, "")
	id := file(t, "id.avsc", avroRecord(`{"name": "id", "type": "long"}`))
	row := file(t, "row.avsc", avroRecord(`{"name": "id", "type": "long"}, {"name": "ad", "type": "string"}`))
	millrace(t, `{"id":1} {"id":1,"ad":"a"}`+"\n"+`{"id":1}`+"\n", "produce", "t", "-b", brokers, "-K", " ", "-Z", "--schema", row, "--key-schema", id).want(t, 0)
	pipeline := func(topic string) string {
		return file(t, "p.yaml", "pipeline: p\nsources:\n  in: {topic: "+topic+", format: avro, schema: {id: int64, ad: string}, table: {key: id}}\n"+
			"sinks:\n  out: {from: in, topic: out}\n  failed: {from: errors, stdout: {}}\n")
	}
	run := start(t, "run", pipeline("t"), "-b", brokers, "--admin-listen", "none")
	run.untilRows(t)
	outcome{status: run.stop(t), stdout: run.stdout.String()}.want(t, 0, "the tombstone deletes nothing")
	edited := pipeline("{name: t, key_format: {name: avro, version: latest}}")
	millrace(t, "", "plan", edited, "-b", brokers).want(t, 0, "way of reading rows has changed", "--rebuild-state in")
}

func TestCreateFollowsAliasesAndWidensNumbers(t *testing.T) {
	t.Parallel()
	brokers, _ := withRegistry(t, "")
	const wide = `, {"name": "big", "type": {"type": "bytes", "logicalType": "decimal", "precision": 38, "scale": 9}}`
	produce := func(topic, row, name, schema string) {
		t.Helper()
		millrace(t, row, "produce", topic, "-b", brokers, "--schema", file(t, name, schema)).want(t, 0)
	}
	produce("a", `{"old":"x","big":1}`, "1.avsc", avroRecord(`{"name": "old", "type": "string"}`+wide))
	produce("a", `{"new":"y","big":12345678901234567890.5}`, "2.avsc", avroRecord(`{"name": "new", "type": "string", "aliases": ["old"]}`+wide))
	millrace(t, "", "create", "a", "-b", brokers, "--out", "-").want(t, 0, "version: latest", "big: string\n")
	produce("p", `{"n":18446744073709551615}`, "n.proto", `syntax = "proto3"; message M { uint64 n = 1; } message Other { bool b = 1; }`)
	millrace(t, "", "create", "p", "-b", brokers, "--out", "-").want(t, 0, "n: string\n")
	millrace(t, `{"b":true}`, "produce", "p", "-b", brokers, "--schema", "latest").want(t, 1, "first message, M")
}

// The sample ended within the first folder, so the windows took the rows of the others as late.
func TestCreateFromPartitionedFolders(t *testing.T) {
	var rows strings.Builder
	for i := range 20_002 {
		fmt.Fprintf(&rows, "%c,%d\n", 'a'+i%2, 1767225600000+int64(i)*1000)
	}
	inFolder(t, map[string]string{"in.csv": "k,at\n" + rows.String(), "empty.parquet": "", "w.yaml": `pipeline: w
sources:
  in: {file: in.csv, format: csv, schema: {k: string, at: timestamp(ms)}}
sinks:
  lake: {from: in, directory: {path: lake, partition_by: {k: k}}}
  text: {from: in, directory: {path: text, partition_by: {k: k}}, format: csv}
`})
	millrace(t, "", "run", "w.yaml", "--data", t.TempDir(), "--sync", "os", "--listen", "none", "--admin-listen", "none").want(t, 0)
	for _, path := range []string{"lake", "lake/**.parquet", "lake/*/*.parquet"} {
		millrace(t, "", "create", path, "--out", "-").want(t, 0, "k: string|null", "One row per window", "may overlap in time")
	}
	millrace(t, "", "create", "text").want(t, 2, "'text/*/*'")
	millrace(t, "", "create", "text/**.csv", "--out", "-").want(t, 0, "format: csv")
	millrace(t, "", "create", "empty.parquet").want(t, 2, "it is empty")

	for path, want := range map[string]string{"lkae/": "nothing matches lkae/", "in.csv": "not a Parquet file"} {
		text := "pipeline: r\nsources:\n  in: {file: " + path + ", format: parquet, schema: {k: string}}\nsinks:\n  out: {from: in, stdout: {}}\n"
		if err := os.WriteFile("r.yaml", []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		millrace(t, "", "lint", "--connect", "r.yaml").want(t, 2, want)
	}
}
