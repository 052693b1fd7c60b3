package aggfunc

import (
	"testing"

	"github.com/millrace/millrace/internal/contract/naming"
)

func TestOwnFunctionReplacesOnlyAnUnreservedBuiltIn(t *testing.T) {
	own := &Function{Name: "newer"}
	t.Cleanup(func() { delete(registry.byName, own.Name) })
	for _, f := range []*Function{naming.Builtin(&Function{Name: "newer"}), own} {
		if err := Register(f); err != nil {
			t.Fatal(err)
		}
	}
	if f, _ := Lookup("newer"); f != own {
		t.Error("the built-in stayed")
	}
	if Register(&Function{Name: "newer"}) == nil || Register(&Function{Name: "sum"}) == nil {
		t.Error("a name was taken twice")
	}
}
