package postgres

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// The elements of a jsonb[] that was declared as a list of lists were appended as text.
func TestOnlyStringsAreReadAsText(t *testing.T) {
	p, b := capture.NewParser(spec.Value{}), columnar.NewBuffer(column(t, "", "[[int64]]").Type, 0)
	err := (&fieldParser{field: field{Column: pg.Column{Type: pg.JSONB, Array: true}}}).Append(p, b, []byte("{[1]}"))
	if err == nil || !strings.Contains(err.Error(), "not readable as list") || b.Len() != 0 {
		t.Errorf("got %v, and %d values", err, b.Len())
	}
}
