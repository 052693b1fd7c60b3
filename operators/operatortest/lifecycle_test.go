package operatortest

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/operators"
)

// The author of a lookup without TableLoaded saw the suite panic.
func TestLookupNeedsTableLoader(t *testing.T) {
	c := badCase(t, func(p *operators.Plan) { p.Lookup = true }, func() *bad { return &bad{} })
	if said := caught(t, c); !strings.Contains(said, "does not implement operator.TableLoader") {
		t.Errorf("the suite reports %q", said)
	}
}
