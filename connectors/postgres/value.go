package postgres

import (
	"bytes"
	"encoding/hex"
	"errors"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/operators/columnar"
)

var dialect = &capture.Dialect{
	Place:       connectors.Part{Name: "lsn", Type: columnar.Type{Kind: columnar.Int64}, Doc: "the position of the commit or snapshot in the WAL; the rows of a transaction share it"},
	AppendPlace: func(b *columnar.Buffer, c *capture.Chunk, row int) { b.AppendInt64(int64(c.Rows[row].Commit)) },
	Lacking: map[capture.Presence]error{
		capture.Unchanged: errors.New("the server did not send the value, which is large and has not changed; set REPLICA IDENTITY FULL for the table"),
		capture.Unsent:    errors.New("the server did not log the deleted value; for later deletes, set REPLICA IDENTITY FULL for the table and each of its partitions"),
	},
}

// These errors complete a sentence that begins with a value and "is".
var (
	errNotBool = errors.New("neither true nor false")
	errNotHex  = errors.New("not bytes in hexadecimal")
)

// fieldParser is the capture.Column of a field. It reads values as PostgreSQL prints them under the settings of package pg.
type fieldParser struct {
	field
	scratch []byte
	element []byte // of an array, without its escapes
}

func (f *fieldParser) String() string { return f.Name }

// Append implements capture.Column.
func (f *fieldParser) Append(p *capture.Parser, b *columnar.Buffer, text []byte) error {
	switch {
	case b.Type.Kind != columnar.List:
		return capture.Quote(text, f.appendScalar(p, b, text))
	case f.Array:
		return f.appendArray(p, b, text)
	}
	return p.AppendJSONList(b, text)
}

func (f *fieldParser) appendScalar(p *capture.Parser, b *columnar.Buffer, text []byte) (err error) {
	switch b.Type.Kind {
	case columnar.Timestamp:
		return p.AppendTime(b, bytes.TrimSuffix(text, []byte("+00")), f.Type != pg.Timestamptz, f.key)
	case columnar.Bool:
		if string(text) != "t" && string(text) != "f" {
			return errNotBool
		}
		b.AppendBool(text[0] == 't')
		return nil
	case columnar.Bytes:
		digits, ok := bytes.CutPrefix(text, []byte(`\x`))
		if f.scratch, err = hex.AppendDecode(f.scratch[:0], digits); !ok || err != nil {
			return errNotHex
		}
		b.AppendBytes(f.scratch)
		return nil
	}
	if f.Type == pg.Char && !f.padded {
		text = bytes.TrimRight(text, " ")
	}
	return capture.AppendText(b, text)
}
