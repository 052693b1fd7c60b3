package pipecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/program/addition"
	"github.com/millrace/millrace/internal/program/onstart"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/shell"
	"github.com/millrace/millrace/internal/text/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Eval returns the command eval.
func Eval() *cobra.Command {
	var o evalOptions
	c := &cobra.Command{
		Use:   "eval EXPRESSION [FILE]",
		Short: "Evaluate an expression on a row or on the rows of a file",
		Long: `Evaluate a pipeline expression by itself, on a JSON row, or on the rows of a JSON, CSV or
text file. Column types are inferred from the values and printed; in a pipeline they come
from the schema.`,
		Example: `  millrace eval 'price / 1e6 > 1' --row '{"price": 1500000}'
  millrace eval 'regex_extract(line, "from (\\S+)", 1)' auth.log -n 5`,
		Args: func(_ *cobra.Command, args []string) error {
			switch {
			case len(args) == 0:
				return term.Usagef("eval needs an expression, in quotes")
			case len(args) > 2:
				return term.Usagef("unexpected argument %q after the expression and the file; put the expression in quotes", args[2])
			case len(args) == 2 && o.row != "":
				return term.Usagef("eval takes --row or a file, not both")
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			var err error
			if o.location, err = calendar.Zone(o.zone); err != nil {
				return term.Usagef("--zone: %w", err)
			}
			if err := onstart.Run(c.Context(), func(a addition.Addition) bool { return a.CalledIn(args[0]) }); err != nil {
				return err
			}
			if len(args) == 2 {
				return o.file(c.Context(), c.OutOrStdout(), args[0], args[1])
			}
			return o.one(c.OutOrStdout(), args[0])
		},
	}
	c.Flags().StringVar(&o.row, "row", "", "a row, as a JSON object")
	c.Flags().IntVarP(&o.count, "count", "n", 20, "number of rows to read from the file; 0 for all")
	c.Flags().StringVar(&o.zone, "zone", "UTC", "the pipeline's time zone")
	return c
}

// evalOptions are the flags of eval.
type evalOptions struct {
	row, zone string
	location  *time.Location // zone, resolved
	count     int
}

// compile is expr.Compile with an error that underlines the position.
func (o *evalOptions) compile(text string, schema *columnar.Schema) (*expr.Program, error) {
	p, err := expr.Compile(text, schema, expr.Options{Zone: o.location, Objects: true})
	if exprErr, ok := errors.AsType[*expr.Error](err); ok {
		msg := exprErr.Msg
		if exprErr.Hint != "" {
			msg += "; " + exprErr.Hint
		}
		return nil, term.Usagef("%s\n%s", msg, underlined(text, exprErr.From, exprErr.To))
	}
	return p, err
}

// underlined returns the line of text that holds runes [from, end), with carets below them.
func underlined(text string, from, end int) string {
	runes := []rune(text)
	from, end = min(from, len(runes)), min(end, len(runes))
	begin := from
	for begin > 0 && runes[begin-1] != '\n' {
		begin--
	}
	line, _, _ := strings.Cut(string(runes[begin:]), "\n")
	before := term.Printable(string(runes[begin:from]))
	marked := min(end-from, utf8.RuneCountInString(line)-(from-begin))
	return "  " + term.Printable(line) + "\n  " + strings.Repeat(" ", table.Width(before)) + strings.Repeat("^", max(1, table.Width(term.Printable(string(runes[from:from+marked])))))
}

// underlineRowError underlines the part of the expression on which a row failed.
func underlineRowError(err error) error {
	if exprErr, ok := errors.AsType[*expr.Fault](err); ok {
		return fmt.Errorf("%s\n%s", exprErr.Msg, underlined(exprErr.Text, exprErr.From, exprErr.To))
	}
	return err
}

// one evaluates the expression once, on --row if given.
func (o *evalOptions) one(out io.Writer, text string) error {
	b := &columnar.Batch{Rows: 1}
	var err error
	if o.row == "" {
		b.Schema, err = columnar.NewSchema()
	} else {
		b, err = o.rowBatch()
	}
	if err != nil {
		return err
	}
	p, err := o.compile(text, b.Schema)
	if err != nil {
		return err
	}
	values, errs, err := p.New().Run(b)
	if err != nil {
		return err
	}
	if len(b.Schema.Columns) > 0 {
		fmt.Fprintln(out, "row    ", term.Printable(b.Schema.String()))
	}
	fmt.Fprintln(out, "type   ", resultType(p))
	if err := errs.Get(0); err != nil {
		return underlineRowError(err)
	}
	fmt.Fprintln(out, "result ", resultText(p, values, 0))
	return nil
}

// rowBatch decodes --row as a JSON record with inferred types.
func (o *evalOptions) rowBatch() (*columnar.Batch, error) {
	schema, err := infer.LiteralRow(o.row)
	if err != nil {
		return nil, term.Usagef(`--row takes a JSON object such as {"price": 5}, not %s`, o.row)
	}
	if len(schema.Columns) == 0 {
		return &columnar.Batch{Schema: schema, Rows: 1}, nil
	}
	format, _ := codec.Lookup("json")
	d, err := format.NewDecoder(schema, nil, spec.Config{Values: map[string]spec.Value{"zone": {Zone: o.location}}})
	if err != nil {
		return nil, err
	}
	if err := d.Decode([]byte(o.row)); err != nil {
		return nil, term.Usagef("--row: %w", err)
	}
	return d.Flush(), nil
}

// file prints the expression's input columns and result for each row of a file.
func (o *evalOptions) file(ctx context.Context, out io.Writer, text, path string) error {
	if err := checkSampleFile(path, "eval"); err != nil {
		return err
	}
	convert := func(name string) string {
		return "convert the file, as in: iconv -f " + name + " -t UTF-8 " + shell.Quote(path)
	}
	source, err := infer.LiteralFile(ctx, path)
	if err != nil {
		return diagnosis.WithEncodingAdvice(err, convert)
	}
	schema, err := source.Schema()
	if err != nil {
		return err
	}
	p, err := o.compile(text, schema)
	if err != nil {
		return fmt.Errorf("%w\nthe file has the columns %s", err, schema)
	}
	fmt.Fprintf(out, "%s %s\ntype    %s\n\n", "row    ", term.Printable(schema.String()), resultType(p))
	ev := p.New()
	rows := [][]string{append(append([]string{"ROW"}, p.Columns()...), "RESULT")}
	n := 0
	var failed error
	_, err = source.Read(ctx, o.zone, func(_ connectors.Split, r *connectors.Read) bool {
		b := r.Batch
		values, errs, err := ev.Run(b)
		failed = err
		if err != nil {
			return false
		}
		undecoded := r.Errors
		showUndecoded := func(before int64) {
			for ; len(undecoded) > 0 && undecoded[0].Offset < before; undecoded = undecoded[1:] {
				cause := fmt.Sprintf("cannot decode line %d: %v", undecoded[0].Offset, diagnosis.WithEncodingAdvice(undecoded[0].Err, convert))
				rows = append(rows, append(make([]string, len(p.Columns())+1), cause))
			}
		}
		for i := range b.Rows {
			showUndecoded(b.Pos.Offset[i])
			n++
			cells := []string{fmt.Sprint(n)}
			for _, name := range p.Columns() {
				at := b.Schema.Index(name)
				cells = append(cells, valueText(b.Schema.Columns[at].Type, b.Cols[at], i))
			}
			if err := errs.Get(int32(i)); err != nil {
				cells = append(cells, "error: "+err.Error())
			} else {
				cells = append(cells, resultText(p, values, i))
			}
			rows = append(rows, cells)
			if n == o.count {
				return false
			}
		}
		showUndecoded(math.MaxInt64)
		return true
	})
	return errors.Join(err, failed, term.PrintTable(out, rows))
}

// resultType returns the type of an expression as a schema writes it.
func resultType(p *expr.Program) string {
	if members := p.Members(); members != nil {
		return (&columnar.Schema{Columns: members}).String()
	}
	return p.Type().String()
}

// resultText formats a result as JSON. An object comes as a list of one element.
func resultText(p *expr.Program, results arrow.Array, row int) string {
	text := valueText(p.Type(), results, row)
	if p.Members() != nil && results.IsValid(row) {
		return text[1 : len(text)-1]
	}
	return text
}

// valueText formats a value as JSON.
func valueText(t columnar.Type, col arrow.Array, row int) string {
	text, err := codec.AppendJSON(nil, t, col, row)
	if err != nil { // NaN and the infinities
		return col.ValueStr(row)
	}
	return string(text)
}
