package file

import (
	"bytes"

	"github.com/millrace/millrace/internal/contract/connector"
)

// originalBytes is the copied text at which a Read ends. An epoch can end a few Reads after memory is short, and
// each operator with state must then hold their rows.
const originalBytes = 2 << 20

// originals keeps the text of the rows of one Read.
//
// To ask the file again is slow if it is compressed, and fails if it is rewritten or a pipe. The read
// buffer is reused within a Read. Consecutive one-line rows are kept as one passage, which is split into
// lines only when a row is asked for.
type originals struct {
	passages []passage
	copied   []byte
}

// passage is the text of the rows in [first, end).
type passage struct {
	first, end int
	text       []byte
	lines      bool // text is consecutive terminated lines; otherwise it is one record
}

func (o *originals) reset() {
	clear(o.passages)
	o.passages, o.copied = o.passages[:0], o.copied[:0]
}

// borrow keeps a passage whose text does not change before the next Read.
func (o *originals) borrow(p passage) { o.passages = append(o.passages, p) }

// full reports whether the Read should end.
func (o *originals) full() bool { return len(o.copied) >= originalBytes }

// copy keeps a copy of a passage.
func (o *originals) copy(p passage) {
	n := len(o.copied)
	if p.first < p.end {
		o.copied = append(o.copied, p.text...)
		p.text = o.copied[n:]
		o.borrow(p)
	}
}

// copyRecord keeps a copy of the record that gave the rows in [first, end).
func (o *originals) copyRecord(first, end int, text []byte) {
	o.copy(passage{first: first, end: end, text: text})
}

// Original implements connector.OriginalReader. The text is in UTF-8, whatever the file's encoding.
func (r *reader) Original(row int) []byte {
	for _, p := range r.originals.passages {
		if row < p.first || row >= p.end {
			continue
		}
		if !p.lines {
			return p.text
		}
		skip := r.pos.Offset[row] - r.pos.Offset[p.first]
		for line := range bytes.Lines(p.text) {
			if skip == 0 {
				return bytes.TrimRight(line, "\r\n")
			}
			skip--
		}
	}
	return nil
}

// Original implements connector.OriginalReader.
func (r *tableReader) Original(row int) []byte {
	if in, ok := r.in.(connector.OriginalReader); ok {
		return in.Original(row)
	}
	return nil
}
