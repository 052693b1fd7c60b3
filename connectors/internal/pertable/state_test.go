package pertable

import (
	"testing"

	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/columnar"
)

func TestAColumnOfAReleaseIsFittedOnlyWithANewType(t *testing.T) {
	text := dbcopy.Column{ID: 1, Name: "n", Type: columnar.Type{Kind: columnar.String}}
	number := text
	number.Numeric = true
	for name, c := range map[string]struct {
		before []Column
		want   bool
	}{
		"new":          {nil, true},
		"fitted":       {[]Column{{ID: 1, Def: number, Fitted: true}}, true},
		"of a release": {[]Column{{ID: 1, Def: number}}, false},
		"retyped":      {[]Column{{ID: 1, Def: text}}, true},
	} {
		if got := (Shape{Columns: c.before}).follow(&dbcopy.Table{Columns: []dbcopy.Column{number}}, false).Columns[0].Fitted; got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
