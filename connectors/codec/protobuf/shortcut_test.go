package protobuf

import (
	"bytes"
	"errors"
	"testing"

	"github.com/millrace/millrace/connectors/codec/internal/registrytest"
)

func TestUsualRowsTakeTheShortcut(t *testing.T) {
	s := newTopic(t).add(sample("flat"))
	b := batchOf("{late: string|null, id: int64, at: timestamp, small: int64, part: {sku: string}, absent: bool|null}")
	r := must(newReader(b.Schema, nil, registrytest.Config(nil))).(*reader)
	row := (&schemaPlan{schema: s, reader: r}).plan(must(must(parse(s)).find("")))
	row.general = fail(errors.New("the general way"))
	ordered := payload(s, "", `id: 300 unread: "x" at {seconds: 1 nanos: 1000} unread_too: 1 small: -1 part {} late: "ü" last: 1`)
	if err := r.decode(row, ordered); err != nil {
		t.Fatal(err)
	}
	check(t, "row", jsonOf(r.Flush(), 0), `{"late":"ü","id":300,"at":"1970-01-01T00:00:01.000001Z","small":-1,"part":{"sku":""},"absent":null}`)
	check(t, "a second id", text(r.decode(row, append(ordered, 0x08, 1))), "the general way")
}

func TestIsASCIISeesEachByte(t *testing.T) {
	const size = 30
	for n := range size + 1 {
		for at := range size {
			data := bytes.Repeat([]byte("a"), size)
			data[at] = 0x80
			if got := isASCII(data, n); got != (at < size-n) {
				t.Fatalf("the last %d bytes, with a high one at %d: %v", n, at, got)
			}
		}
	}
}
