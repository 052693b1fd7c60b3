package sql

import (
	"time"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// A Prompt is a query from outside a pipeline file, over the components of one.
type Prompt struct {
	Statement *syntax.Statement
	// Inputs has what each input reads, as in from. Any other input is looked up by its name.
	Inputs     map[*syntax.Source]string
	Now        time.Time // see Options
	Client     bool      // see Options
	DayFirst   bool      // see Options
	SkipErrors bool      // see Options

	Result *Result // set once the query is lowered
}
