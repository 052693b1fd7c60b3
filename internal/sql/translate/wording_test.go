package translate

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/expr"
)

func TestExplain(t *testing.T) {
	for code, want := range map[string][2]string{ // how the message begins and ends
		`int("int: x")`: {`"int: x"`, " is not an integer"},
		`parse_time("does not fit the layout ", "%Y")`: {`"does not fit the layout "`, " does not fit the pattern"},
		`timestamp("01/02/2026")`:                      {`"01/02/2026"`, " Use to_timestamp(text, pattern)"},
		`date("01/02/2026")`:                           {`"01/02/2026"`, " Use to_date(text, pattern)"},
		`timestamp("17")`:                              {`"17"`, " write to_timestamp(seconds)"},
	} {
		_, err := expr.Compile(code, noColumns, expr.Options{})
		if got := Explain(err); !strings.HasPrefix(got, want[0]) || !strings.HasSuffix(got, want[1]) {
			t.Errorf("%s: %v is explained as %q, want %q", code, err, got, want)
		}
	}
	if got := Explain(&expr.Fault{Msg: "int: Use parse_time"}); got != "" {
		t.Errorf("a user's own message became %q", got)
	}
}
