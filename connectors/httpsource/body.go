package httpsource

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/internal/textform"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// errTooLarge marks a body with too many bytes or rows.
var errTooLarge = errors.New("too large")

// jsonFormats are the formats whose rows are JSON values.
var jsonFormats = []string{"json", "jsonl", "debezium"}

// bodyFormat splits the body of a request or response into rows, without decoding them.
//
// A file's framer turns broken JSON into error rows and reads on. A body can instead be refused whole,
// which tells the sender and keeps a truncated page from replacing a table.
type bodyFormat struct {
	format  *codec.Format
	config  spec.Config
	schema  *columnar.Schema
	key     []string
	path    []string // of the JSON member that lists the rows, if any
	maxRows int
}

func planBody(in connectors.SourceInput, maxRows int) (*bodyFormat, error) {
	f, ok := codec.Lookup(in.Format.Name)
	if !ok {
		return nil, spec.Errorf(in.Config.Pos, "unknown-format", "unknown format %q", in.Format.Name)
	}
	schema, err := f.Schema(in.Schema, in.Format.Config)
	b := &bodyFormat{format: f, config: in.Format.Config, schema: schema, key: in.Key, maxRows: maxRows}
	if rows := in.Config.Values["rows"]; rows.Set {
		if b.path = strings.Split(rows.Text, "."); slices.Contains(b.path, "") || !b.isJSON() {
			return nil, spec.Errorf(rows.Pos, "type-mismatch", "rows must name a member of a JSON object, such as items or data.items")
		}
	}
	return b, err
}

func (b *bodyFormat) isJSON() bool { return slices.Contains(jsonFormats, b.format.Name) }

func (b *bodyFormat) decoder(want []string) (codec.Decoder, error) {
	return b.format.Decoder(b.schema, want, b.key, b.config)
}

// decode converts a body of text as a file is converted, and leaves any other as it is.
func (b *bodyFormat) decode(body []byte) ([]byte, error) {
	if b.format.Kinds&codec.Text == 0 {
		return body, nil
	}
	text, err := textform.Decode(body)
	if err != nil {
		return nil, fmt.Errorf("it %w", err)
	}
	return text, nil
}

// split appends the rows of a decoded body, which they alias.
func (b *bodyFormat) split(rows []connectors.IntakeRecord, body []byte) ([]connectors.IntakeRecord, error) {
	add := func(row, head []byte) error {
		if len(rows) == b.maxRows {
			return fmt.Errorf("%w: more than %d rows", errTooLarge, b.maxRows)
		}
		rows = append(rows, connectors.IntakeRecord{Value: row, Head: head})
		return nil
	}
	var err error
	switch {
	case b.format.Kinds&codec.Text == 0:
		err = add(body, nil)
	case b.isJSON():
		err = splitJSON(body, b.path, func(row []byte) error { return add(row, nil) })
	default:
		err = b.splitText(body, add)
	}
	return rows, err
}

func (b *bodyFormat) splitText(text []byte, add func(row, head []byte) error) error {
	d, err := b.decoder(nil)
	if err != nil {
		return err
	}
	framer := codec.FramerOf(d)
	n, _, err := framer.Head(text, true)
	if err != nil && beginsWithJSON(text) {
		return fmt.Errorf("it is JSON, but the source's format is %s", b.format.Name)
	}
	for head, rest := text[:n], text[n:]; err == nil && len(rest) > 0; rest = rest[n:] {
		var row []byte
		if row, n = framer.Next(rest, len(rest), true); row != nil {
			err = add(row, head)
		}
	}
	return err
}

// splitJSON passes each value of a text to add, or each element if the value is an array. With a path, each
// value must be an object that has an array there.
func splitJSON(text []byte, path []string, add func(row []byte) error) error {
	for p := jsonscan.SkipSpace(text, 0); p < len(text); {
		end := jsonscan.ValidEnd(text, p)
		if end == 0 {
			return jsonFault(text, p)
		}
		value := text[p:end]
		for _, name := range path {
			value = member(value, name)
		}
		var err error
		switch {
		case len(value) > 0 && value[0] == '[':
			err = eachElement(value, add)
		case path != nil:
			err = fmt.Errorf("the JSON has no list %s, which holds the rows", strings.Join(path, "."))
		default:
			err = add(value)
		}
		if err != nil {
			return err
		}
		p = jsonscan.SkipSpace(text, end)
	}
	return nil
}

// eachElement calls do for each element of a valid array.
func eachElement(array []byte, do func([]byte) error) error {
	for p := jsonscan.SkipSpace(array, 1); p < len(array)-1; {
		end, _ := jsonscan.SkipValue(array, p)
		if err := do(array[p:end]); err != nil {
			return err
		}
		p = skipPunctuation(array, end)
	}
	return nil
}

// members yields the names and values of a valid value, if it is an object. A name is valid until the next.
func members(object []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(name, value []byte) bool) {
		if len(object) == 0 || object[0] != '{' {
			return
		}
		name := make([]byte, 0, 64)
		for p := jsonscan.SkipSpace(object, 1); p < len(object)-1; {
			name, p, _ = jsonscan.Unescape(name[:0], object, p+1)
			p = skipPunctuation(object, p)
			end, _ := jsonscan.SkipValue(object, p)
			if !yield(name, object[p:end]) {
				return
			}
			p = skipPunctuation(object, end)
		}
	}
}

// member returns a member of a valid value, or nil.
func member(object []byte, name string) []byte {
	for key, value := range members(object) {
		if string(key) == name {
			return value
		}
	}
	return nil
}

// skipPunctuation skips a comma, colon or closing bracket, and the space around it.
func skipPunctuation(text []byte, p int) int {
	return jsonscan.SkipSpace(text, jsonscan.SkipSpace(text, p)+1)
}

// readAtMost reads all of r, unless it has more than limit bytes.
func readAtMost(r io.Reader, limit int64) ([]byte, error) {
	body, err := io.ReadAll(io.LimitReader(r, limit+1))
	if int64(len(body)) > limit {
		return nil, fmt.Errorf("%w: more than %d bytes", errTooLarge, limit)
	}
	return body, err
}
