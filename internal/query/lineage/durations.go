package lineage

import (
	"regexp"
	"strings"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
)

// keepsUnit matches the calls whose result has the unit of their only argument. SQL wraps a duration in int.
var keepsUnit = regexp.MustCompile(`\b(int|min|max|first|last|sum|avg|median|p\d\d)\(`)

// isDuration reports whether an expression of some rows, which can have aggregate calls, gives a length of time.
func (cs Columns) isDuration(text string, rows *columnar.Schema) bool {
	text = keepsUnit.ReplaceAllString(text, "(")
	for name, c := range cs {
		if bare := strings.Trim(text, "() "); c.Duration && (bare == name || bare == `$env["`+name+`"]`) {
			return true
		}
	}
	if !strings.Contains(text, "-") && !strings.Contains(text, "duration(") { // which saves most compilations
		return false
	}
	// A duration leaves an expression as an int64, but no other int64 can be added to one.
	sum, err := expr.Compile("("+text+") + duration(1)", rows, expr.Options{})
	return err == nil && sum.Type().Kind == columnar.Int64
}
