package queries

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/db/pgtypes"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/sql"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// The rules of an ask.Error that only a Statement can have.
const (
	BadParameter = "bad-parameter" // a value is not in the format of its type
	OutOfRange   = "out-of-range"  // a value of the answer does not fit its column's type
)

// Statement is a SELECT from a client of PostgreSQL's protocol.
type Statement struct {
	SQL, Zone  string
	Session    ask.Session
	Parameters []Parameter
	// Binary has the formats of the answer's columns. With one, all have that; with none, all are text.
	Binary []bool
	// Describe asks only for the Shape. The parameters need no values.
	Describe bool
}

// IsBinary reports whether a column of the answer has the binary format.
func (s *Statement) IsBinary(column int) bool {
	return len(s.Binary) > 0 && s.Binary[min(column, len(s.Binary)-1)]
}

// Parameter is one of a Statement.
type Parameter struct {
	Type  pgtypes.Type // the zero Type if the client has left it open
	Value []byte       // nil for null
	// BinaryAs is the type in whose binary format Value is, or the zero Type if that is text.
	BinaryAs pgtypes.Type
}

// Shape is the types of a Statement.
type Shape struct {
	Columns    []sql.Column
	Parameters []pgtypes.Type // only for Describe
}

// Rows is the answer to a Statement: a DataRow message for each row. Close it within SendTimeout.
type Rows struct {
	Shape
	Notes []string
	io.ReadCloser
}

// Run answers a statement. Its error is an *ask.Error or an *api.Problem, unless ctx has ended.
func (s *Resource) Run(ctx context.Context, v Visitor, statement Statement) (*Rows, error) {
	q := s.newQuery(v, job{Statement: &statement})
	q.light = lightKindOf(&statement)
	if v.Reader {
		q.access.Topics = []string{} // nil would allow all
		for _, sink := range q.job.Readable {
			q.access.Topics = append(q.access.Topics, s.TableTopics(sink)...)
		}
	}
	d, err := s.Runner.answer(ctx, q)
	if err != nil {
		return nil, err
	}
	return &Rows{d.Shape, d.Notes, d}, nil
}

// Zone returns the time zone of a pipeline, or UTC if the visitor cannot see one of that name.
func (s *Resource) Zone(ctx context.Context, v Visitor, pipeline string) (string, error) {
	if v.Reader && !slices.ContainsFunc(s.Tables(), func(sink string) bool { return strings.HasPrefix(sink, pipeline+":") }) {
		return "UTC", nil
	}
	all, err := outputs.Read(ctx, v.Cluster, pipeline)
	switch {
	case err == nil:
		return all.Zone, nil
	case errors.Is(err, outputs.ErrNone), errors.Is(err, outputs.ErrInvalid), errors.Is(err, client.ErrNotAuthorized):
		return "UTC", nil
	}
	return "", err
}

// answer is the child's part of Run.
func (s *Statement) answer(ctx context.Context, env ask.Env, file *limitedFile, result *outcome) (err error) {
	env.Session = &s.Session
	if env.Session.Parameters, err = s.literals(); err != nil {
		return err
	}
	q := ask.Query{SQL: s.SQL, Zone: s.Zone}
	if s.Describe {
		result.Shape.Columns, result.Shape.Parameters, err = ask.Describe(ctx, q, env)
		return err
	}
	plan, err := ask.Select(ctx, q, nil, env)
	if err != nil {
		return err
	}
	summary, err := plan.Run(ctx, &dataRows{statement: s, plan: plan, file: file})
	result.Shape.Columns, result.Notes = plan.Columns(), summary.Notes
	return err
}

func (s *Statement) literals() (all []*syntax.Parameter, err error) {
	for i, p := range s.Parameters {
		literal := &syntax.Parameter{Type: p.Type, Null: p.Value == nil}
		if !literal.Null {
			literal.Text, err = p.BinaryAs.TextOf(p.Value, p.BinaryAs.OID != 0)
		}
		if err != nil {
			fault := question.Errorf(question.BadQuery, "the parameter $%d is invalid: %v", i+1, err)
			fault.Rule = BadParameter
			return nil, fault
		}
		all = append(all, literal)
	}
	return all, nil
}
