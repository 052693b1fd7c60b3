package avro

import (
	"bytes"
	"io"
	"reflect"
	"testing"
)

const recordsSchema = `{"type": "record", "name": "r", "fields": [
	{"name": "n", "field-id": 0, "type": "int"},
	{"name": "other", "type": ["null", "double"]},
	{"name": "list", "field-id": 1, "type": ["null", {"type": "array", "items": {"type": "record", "name": "e", "fields": [
		{"name": "on", "field-id": 3, "type": "boolean"}, {"name": "text", "field-id": 4, "type": "string"}]}}]},
	{"name": "map", "field-id": 2, "type": ["null", {"type": "array", "items": {"type": "record", "name": "p", "fields": [
		{"name": "key", "type": "int"}, {"name": "value", "type": "bytes"}]}}]}]}`

func FuzzRecords(f *testing.F) {
	want := []Record{{0: int64(-1)}, {0: int64(2), 1: []any{Record{3: true, 4: "é"}}, 2: Record{7: []byte{}, 8: []byte{1}}}}
	var file bytes.Buffer
	w, _ := NewRecordWriter(io.Discard, recordsSchema)
	w.blocks, _ = newBlockWriter(&file, recordsSchema, "none", "key", "value")
	for i, r := range append(want, Record{}, Record{0: int64(1 << 31)}, Record{0: []any{1}}) {
		if err := w.Write(r); (err == nil) != (i < len(want)) {
			f.Fatalf("write %v: %v", r, err)
		}
	}
	_ = w.Close()
	f.Add(file.Bytes())
	f.Fuzz(func(t *testing.T, content []byte) {
		var got []Record
		err := ReadRecords(content, func(r Record) error { got = append(got, r); return nil })
		if bytes.Equal(content, file.Bytes()) && (err != nil || !reflect.DeepEqual(got, want)) {
			t.Errorf("read %v, %v", got, err)
		}
	})
}
