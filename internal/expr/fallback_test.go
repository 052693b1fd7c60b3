package expr

import (
	"testing"
)

func TestReleasedFunctions(t *testing.T) {
	if len(released) != 69 {
		t.Errorf("%d names are reserved, want 69: a new function must yield to a program's own", len(released))
	}
	for _, name := range released {
		if builtins[name] == nil {
			t.Errorf("the released function %s is gone", name)
		}
	}
}

// A new function must not break a file that uses its name for a column or a variable.
func TestFunctionNamesAreNotReserved(t *testing.T) {
	for name := range builtins {
		if !isFallback(name) {
			continue
		}
		for text, column := range map[string]string{name + " + 1": name, "let " + name + " = x; " + name + " + 1": "x"} {
			if _, err := compile(text, mustSchema(t, column+" int64"), Options{}); err != nil {
				t.Errorf("%s: %v", text, err)
			}
		}
	}
}
