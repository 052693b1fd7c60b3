package ask

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/db/pgtypes"
	"github.com/millrace/millrace/internal/sql"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// maxDescriptions bounds the attempts of Describe.
const maxDescriptions = 32

// samples stand in for a parameter that must not be null: a number, a pattern or an interval; a unit; a zone.
var samples = []string{"1", "day", "UTC"}

// Session is the client of PostgreSQL's protocol that has sent a SELECT. To it a pipeline is a schema, and a topic sink is
// a table. It reads nothing else, since guessed types could change after a statement is described.
type Session struct {
	User, Database string
	ProcessID      uint32 // as in BackendKeyData
	SearchPath     []string
	Settings       map[string]string // by their names in lower case
	DayFirst       bool              // 01/02/2026 is in February

	Parameters []*syntax.Parameter `json:"-"`
}

// Columns returns those of the answer to a Session's query. They correspond to those of Schema.
func (p *Plan) Columns() []sql.Column { return p.selection.result.Columns }

// Describe plans the query of env.Session without values for its parameters. It returns the columns of the answer, and the
// type of each parameter: the one that it has, or else the first that the query needs of it, or else text.
func Describe(ctx context.Context, q Query, env Env) (columns []sql.Column, types []pgtypes.Type, err error) {
	parameters := env.Session.Parameters
	for _, p := range parameters {
		p.Describe, p.Null = true, true
	}
	var first error
	for range maxDescriptions {
		plan, err := Select(ctx, q, nil, env)
		if err == nil {
			return plan.Columns(), typesOf(parameters), nil
		}
		if first == nil {
			first = err
		}
		if !tryNextSample(parameters, err) {
			break
		}
	}
	return nil, nil, first
}

// tryNextSample gives another value to the first parameter that may have caused an error, and reports whether there is one.
func tryNextSample(parameters []*syntax.Parameter, err error) bool {
	fault, ok := errors.AsType[*Error](err)
	if !ok {
		return false
	}
	within := func(at syntax.Span) bool { return fault.At <= at.From && at.To <= fault.To }
	for _, p := range parameters {
		next := slices.Index(samples, p.Text) + 1
		if next < len(samples) && slices.ContainsFunc(p.Places, within) {
			p.Text, p.Null = samples[next], false
			return true
		}
	}
	return false
}

func typesOf(parameters []*syntax.Parameter) (types []pgtypes.Type) {
	for _, p := range parameters {
		switch {
		case p.Type.OID != 0:
			types = append(types, p.Type)
		case p.Inferred.OID != 0:
			types = append(types, p.Inferred)
		default:
			types = append(types, pgtypes.Type{Base: pgtypes.Text})
		}
	}
	return types
}
