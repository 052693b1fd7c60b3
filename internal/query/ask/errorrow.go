package ask

import (
	"errors"
	"strconv"
	"strings"
	"sync"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/operators/columnar"
)

// errorRow is a row of dsl.ErrorSchema.
type errorRow struct {
	batch *columnar.Batch
	row   int32
	cause error
}

// text returns "" for null.
func (e errorRow) text(column string) string {
	values := e.batch.Cols[dsl.ErrorSchema.Index(column)]
	if values.IsNull(int(e.row)) {
		return ""
	}
	if raw, ok := values.(*array.Binary); ok {
		return raw.ValueString(int(e.row))
	}
	return values.ValueStr(int(e.row))
}

func (e errorRow) offset() int64 {
	offset, _ := strconv.ParseInt(e.text("offset"), 10, 64) // 0 for none
	return offset
}

func (e errorRow) precedes(p position) bool {
	return e.text("split") == p.split && e.offset() <= p.offset
}

// badValue returns nil unless the row has failed for one of its values.
func (e errorRow) badValue() *diagnosis.BadValue {
	bad, _ := errors.AsType[*diagnosis.BadValue](e.cause)
	return bad
}

// advice returns the kind of advice that a pipeline would get.
func (e errorRow) advice() diagnosis.Kind {
	if advised, ok := errors.AsType[*diagnosis.Advised](e.cause); ok {
		return advised.Kind
	}
	return 0
}

// causes holds the errors of the error rows that are on their way through the graph, by their text.
type causes struct {
	mu      sync.Mutex
	waiting map[string][]error
}

func (c *causes) add(text string, cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.waiting == nil {
		c.waiting = map[string][]error{}
	}
	c.waiting[text] = append(c.waiting[text], cause)
}

// take returns an error row with its cause.
func (c *causes) take(b *columnar.Batch, row int32) errorRow {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := errorRow{batch: b, row: row}
	text := strings.Clone(e.text("cause"))
	switch all := c.waiting[text]; len(all) {
	case 0:
		e.cause = errors.New(text)
	case 1:
		e.cause = all[0]
		delete(c.waiting, text)
	default:
		e.cause, c.waiting[text] = all[0], all[1:]
	}
	return e
}
