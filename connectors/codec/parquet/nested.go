package parquet

import (
	"fmt"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
)

// maxRowBytes limits the lists and json of one row. A few bytes of a file can stand for any number of elements.
const maxRowBytes = 64 << 20

var errLargeRow = fmt.Errorf("a row has more than %d MiB of lists, maps and json", maxRowBytes>>20)

// nestedRow is the state of the row whose lists and json are being put together.
type nestedRow struct {
	bytes int
	fault error // the first value that does not fit
}

func (r *nestedRow) fail(_ int, err error) {
	if r.fault == nil {
		r.fault = err
	}
}

// assembler reads one value of a node from the cursors below it. It appends exactly one value, even
// if that does not fit, so that all cursors stay in step.
type assembler interface {
	read(out *columnar.Buffer, row *nestedRow)
}

// branch is a node and the cursors below it. They all agree on its levels, so the first speaks for them.
type branch struct {
	*node
	cursors []*cursor
}

// pass consumes the slot that stands for a null or an empty list.
func (b branch) pass() {
	for _, c := range b.cursors {
		c.advance()
	}
}

// null consumes a null, if that is the next value.
func (b branch) null() bool {
	if b.cursors[0].def() >= b.def {
		return false
	}
	b.pass()
	return true
}

// first reports whether a list has an element. If not, it consumes the list.
func (b branch) first() bool {
	if b.cursors[0].def() > b.def {
		return true
	}
	b.pass()
	return false
}

// another reports whether a list continues after an element.
func (b branch) another(row *nestedRow) bool {
	if row.bytes > maxRowBytes {
		b.cursors[0].fail(errLargeRow)
	}
	return b.cursors[0].rep() >= b.rep
}

// scalarAssembler reads a leaf within a list.
type scalarAssembler struct{ *cursor }

func (a scalarAssembler) read(out *columnar.Buffer, row *nestedRow) {
	had := len(out.Data)
	a.take(out, 1, row.fail)
	row.bytes += 8 + len(out.Data) - had
}

// nullAssembler stands for a member of a list's elements that the file lacks.
type nullAssembler struct{}

func (nullAssembler) read(out *columnar.Buffer, row *nestedRow) {
	out.AppendNull()
	row.bytes += 8
}

type listAssembler struct {
	branch
	columns []assembler // of the elements
}

func (a *listAssembler) read(out *columnar.Buffer, row *nestedRow) {
	row.bytes += 8
	if a.null() {
		out.AppendNull()
		return
	}
	for more := a.first(); more; more = a.another(row) {
		for i, column := range a.columns {
			column.read(out.Elems[i], row)
		}
	}
	out.AppendList()
}

// jsonAssembler reads a group, list or map as JSON. Its cursors convert their values to JSON.
type jsonAssembler struct {
	branch
	name     string // of the declared column
	key      []byte // as a member of an object, with its colon
	children []*jsonAssembler
	text     []byte
}

func (a *jsonAssembler) read(out *columnar.Buffer, row *nestedRow) {
	if !a.null() {
		a.text = a.append(a.text[:0], row)
		out.AppendBytes(a.text)
		return
	}
	out.AppendNull()
	if !out.Type.Nullable {
		row.fail(0, &diagnosis.BadValue{Column: a.name, Cause: checkNull(out.Type), InColumn: true})
	}
}

func (a *jsonAssembler) append(dst []byte, row *nestedRow) []byte {
	row.bytes += len(a.key) + len("null,")
	if a.null() {
		return append(dst, "null"...)
	}
	switch a.shape {
	case leafShape:
		return a.appendLeaf(dst, row)
	case objectShape:
		dst = append(dst, '{')
		for _, member := range a.children {
			dst = append(member.append(append(dst, member.key...), row), ',')
		}
		return closeJSON(dst, '}')
	case listShape:
		dst = append(dst, '[')
		for more := a.first(); more; more = a.another(row) {
			dst = append(a.children[0].append(dst, row), ',')
		}
		return closeJSON(dst, ']')
	}
	dst = append(dst, '{')
	for more := a.first(); more; more = a.another(row) {
		entry := a.children[0].children
		dst = append(entry[1].append(entry[0].appendKey(dst, row), row), ',')
	}
	return closeJSON(dst, '}')
}

func (a *jsonAssembler) appendLeaf(dst []byte, row *nestedRow) []byte {
	c := a.cursors[0]
	if !c.need() {
		return dst
	}
	pick, texts := c.picks[c.at], c.values.typed
	c.at++
	if err := c.values.fault(pick); err != nil {
		row.fail(0, &diagnosis.BadValue{Column: a.name, Cause: err, InColumn: true})
		had := len(dst)
		dst = c.values.appendStored(dst, int(pick))
		row.bytes += len(dst) - had
		return dst
	}
	text := texts.Data[texts.Off[pick]:texts.Off[pick+1]]
	row.bytes += len(text)
	return append(dst, text...)
}

// appendKey writes the key of a map, which JSON needs as a string.
func (a *jsonAssembler) appendKey(dst []byte, row *nestedRow) []byte {
	if a.text = a.append(a.text[:0], row); len(a.text) > 0 && a.text[0] == '"' {
		return append(append(dst, a.text...), ':')
	}
	had := len(dst)
	dst = append(jsonscan.AppendString(dst, a.text), ':')
	row.bytes += len(dst) - had
	return dst
}

// closeJSON puts a bracket in place of the last comma.
func closeJSON(dst []byte, bracket byte) []byte {
	if dst[len(dst)-1] == ',' {
		dst = dst[:len(dst)-1]
	}
	return append(dst, bracket)
}
