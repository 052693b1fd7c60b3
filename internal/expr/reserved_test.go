package expr

import (
	"testing"

	"github.com/millrace/millrace/internal/contract/naming"
)

// A new function must not break a file that uses its name for a column or a variable.
func TestFunctionNamesAreNotReserved(t *testing.T) {
	for name := range builtins {
		if naming.Reserved(naming.Function, name) {
			continue
		}
		for text, column := range map[string]string{name + " + 1": name, "let " + name + " = x; " + name + " + 1": "x"} {
			if _, err := compile(text, mustSchema(t, column+" int64"), Options{}); err != nil {
				t.Errorf("%s: %v", text, err)
			}
		}
	}
}
