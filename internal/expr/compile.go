package expr

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/expr-lang/expr/ast"

	"github.com/millrace/millrace/operators/columnar"
)

// Compile parses text, checks it against the schema and returns a Program. The error is an *Error.
func Compile(text string, schema *columnar.Schema, opts Options) (*Program, error) {
	p, err := compile(text, schema, opts)
	if err != nil {
		return nil, err
	}
	return p, nil
}

func compile(text string, schema *columnar.Schema, opts Options) (*Program, *Error) {
	prog, err := compileTree(text, schema, opts)
	if err != nil && !opts.floatLiterals && strings.ContainsAny(text, ".eE") {
		opts.floatLiterals = true // a constant may be too large for a decimal
		if floats, floatErr := compileTree(text, schema, opts); floatErr == nil {
			return floats, nil
		}
	}
	if err != nil {
		err.within(text)
		if name := oddColumn(text, schema, err.From); name != "" && (err.Rule == "syntax" || err.Rule == "unknown-column") {
			err.Hint = fmt.Sprintf("for the column write $env[%q]", name)
		}
	}
	return prog, err
}

func compileTree(text string, schema *columnar.Schema, opts Options) (*Program, *Error) {
	toks, err := tokens(text)
	if err != nil {
		return nil, err
	}
	tree, perr := opts.parse(text)
	if perr != nil {
		return nil, explainSyntax(toks, schema, syntaxError(perr))
	}
	c := &checker{text: text, schema: schema, opts: opts, literals: literalTexts(toks), uses: map[ast.Node]bool{}, typed: map[ast.Node]node{},
		formulas: map[ast.Node]*formula{}}
	for _, column := range schema.Columns {
		c.deepest = max(c.deepest, len(column.Path()))
	}
	if opts.UntypedJSON {
		c.loose++
	}
	root, err := c.check(tree.Node)
	if err != nil {
		return nil, err
	}
	if opts.UntypedJSON && opts.Want == columnar.Bool {
		root = c.narrow(root, kBool)
	}
	if i := root.info(); opts.Objects && opts.Want == columnar.JSON && i.t.kind == kObject {
		root = c.toJSON(root, kJSON, span{i.from, i.to}, appendKeptJSON)
	}
	result := shapeOf(root)
	isObject := result.kind == kObject && !result.isMap()
	if isObject {
		root, err = c.box(root, tree.Node)
	} else {
		root, err = c.want(root)
	}
	if err != nil {
		return nil, err
	}
	info := root.info()
	prog := &Program{text: text, canonical: Redact(tree.Node.String()), zone: c.zone, schema: schema, root: root, slots: c.slots,
		exactLiterals: c.exactUses > 0, mode: Columns, mayFail: info.fails || opts.MaxWork > 0, maxWork: max(opts.MaxWork, 0)}
	if opts.MaxWork > 0 || info.opaque && !vectorized(root) {
		prog.mode = Rows
	}
	prog.findColumns()
	unit := finestUnit(schema, prog.reads)
	prog.typ = shapeOf(root).columnType(unit)
	if isObject {
		prog.members = result.memberColumns(nil, unit)
	}
	if column, ok := root.(*column); ok {
		prog.typ = schema.Columns[column.index].Type
	}
	prog.shape = columnShape(prog.typ)
	return prog, nil
}

// finestUnit returns the finest unit among the timestamps that are read, so that a column
// computed from others loses nothing on the wire; milliseconds if none are.
func finestUnit(schema *columnar.Schema, reads []int) columnar.Unit {
	fineness := map[columnar.Unit]int{columnar.Second: 1, columnar.Millisecond: 2, columnar.Microsecond: 3, columnar.Nanosecond: 4}
	var unit columnar.Unit
	best := 0
	var visit func(t columnar.Type)
	visit = func(t columnar.Type) {
		if t.Kind == columnar.Timestamp && fineness[t.Unit] > best {
			unit, best = t.Unit, fineness[t.Unit]
		}
		if t.Kind == columnar.List {
			for _, c := range t.Elem.Columns {
				visit(c.Type)
			}
		}
	}
	for _, c := range reads {
		visit(schema.Columns[c].Type)
	}
	return unit
}

// want checks the kind of the whole expression.
func (c *checker) want(root node) (node, *Error) {
	i := root.info()
	at := span{i.from, i.to}
	switch k := i.t.kind; {
	case k == kNull:
		return nil, c.errorf(i, "type-mismatch", "give it a type, for instance int(nil)", "nil alone has no type")
	case k == kJSON && c.opts.Want == columnar.List:
		text := newApply(typ{kind: kString}, fn1[string, string](sameText), false, costLoop, at.from, at.to, root)
		return c.strictCall(untypedList, at, jsonElements, text), nil
	case k == kAny && c.opts.Want == columnar.List:
		return c.convert(root, untypedList), nil
	case k == kAny && c.opts.Want == columnar.Invalid:
		return c.toJSON(root, kJSON, at, appendOriginalJSON), nil
	case k == kAny:
		return nil, c.errorf(i, "type-mismatch", "convert it with int(...), float(...), string(...) or bool(...)", "the value is untyped")
	case c.opts.Want == columnar.Invalid:
		return root, nil
	}
	have := shapeOf(root).columnType(0).Kind
	switch {
	case have == c.opts.Want:
		return root, nil
	case c.opts.Want == columnar.Float64 && i.t.kind.numeric():
		return c.as(kFloat, root), nil
	}
	hint := ""
	if c.opts.Want == columnar.Bool {
		hint = "compare it with something"
	}
	return nil, &Error{From: 0, To: utf8.RuneCountInString(c.text), Rule: "type-mismatch", Hint: hint,
		Msg: fmt.Sprintf("a %s is needed here, the expression is %s", c.opts.Want, i.t)}
}
