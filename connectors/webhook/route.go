package webhook

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/urltemplate"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

var errNullValue = errors.New("a value in url is null; give it a default with ??")

// route holds the expressions in a URL's braces. The outbox stores their values behind each row, and not the URL, which
// is secret and can be renewed.
type route struct {
	programs []*expr.Program
	// keepsKeys is set if rows with the same key have the same URL, or if there is no key.
	keepsKeys bool
}

// planRoute compiles the expressions of the URL, if it has any.
func planRoute(in connectors.SinkInput) (r route, err error) {
	url := in.Config.Get("url")
	if r.programs, err = urltemplate.Compile(url, in.Schema); err != nil {
		return r, err
	}
	r.keepsKeys = true
	for _, p := range r.programs {
		for _, column := range p.Columns() {
			switch {
			case slices.ContainsFunc(in.Key, func(k spec.Value) bool { return k.Text == column }):
			case in.Table && column != connectors.ChangeColumn:
				return r, &spec.Error{Pos: url.Pos, Rule: "table-key",
					Msg:  fmt.Sprintf("url reads %s, which is not in the table's key, so a row and its delete could go to different URLs", column),
					Hint: "add the column to the table's key, or put the operator changes before the sink"}
			case in.Table || len(in.Key) > 0:
				r.keepsKeys = false
			}
		}
	}
	return r, nil
}

// addTo makes an outbox store the values.
func (r route) addTo(outbox *connectors.OutboxPlan, to *endpoint) {
	for i, p := range r.programs {
		outbox.Extra = append(outbox.Extra, columnar.Column{Name: fmt.Sprintf("\x00url %d", i), Type: columnar.Type{Kind: columnar.String, Nullable: true}})
		outbox.Layout += fmt.Sprintf(", url with %q", p.Text())
		outbox.NewExtender = func() (connectors.Extender, error) { return r.newExtender(to), nil }
	}
}

// extender computes the values of each row's URL, and fails the rows that have no valid URL.
type extender struct {
	to      *endpoint
	evals   []*expr.Eval
	columns []arrow.Array
	faults  []*expr.RowErrors
}

func (r route) newExtender(to *endpoint) *extender {
	x := &extender{to: to, columns: make([]arrow.Array, len(r.programs)), faults: make([]*expr.RowErrors, len(r.programs))}
	for _, p := range r.programs {
		x.evals = append(x.evals, p.New())
	}
	return x
}

// Extend implements connectors.Extender.
func (x *extender) Extend(b *columnar.Batch, rowError func(row int32, err error)) (_ []arrow.Array, err error) {
	for i, e := range x.evals {
		if x.columns[i], x.faults[i], err = e.Run(b); err != nil {
			return nil, err
		}
	}
	template := x.to.secrets.Get().template
	for row := range b.Selected() {
		if err := x.check(template, row); err != nil {
			rowError(row, err)
		}
	}
	return x.columns, nil
}

func (x *extender) check(template *urltemplate.Template, row int32) error {
	for i, column := range x.columns {
		if err := x.faults[i].Get(row); err != nil {
			return fmt.Errorf("url: %w", err)
		}
		if column.IsNull(int(row)) {
			return errNullValue
		}
	}
	_, err := template.Fill(urltemplate.Values(x.columns, int(row)))
	return err
}
