package expr

import (
	"fmt"
	"slices"
	"sort"
	"strings"
)

// Function describes one function or operator, for documentation and for
// `millrace list functions`.
type Function struct {
	Name       string
	Category   string   // such as strings, time or operators; program for one from Register
	Signatures []string // "substr(s string, from int64, n int64) string"
	Doc        string   // one or two sentences of Markdown
	Nulls      string   // what null does, where it is not "null in, null out"
	Errors     string   // when a row fails; empty means never
	Examples   []Example
}

// Example is an expression without columns and its result, as an expression would
// write it.
type Example struct {
	Expr   string
	Result string
}

// builtin is a function as the compiler sees it: either overloads, of which the first match
// wins, or a special form.
type builtin struct {
	Function
	overloads []overload
	special   func(c *checker, call *call) (node, *Error)
}

// overload is one signature of a strict scalar function.
type overload struct {
	params []param
	result typ // null: the result can be null though no argument is
	fails  bool
	cost   int // 0 means costCall
	fn     kernel
	// weight is set if the work for a byte of the first argument depends on the others.
	weight func(args []node) weight
	// bind makes the kernel from the constant arguments where there are any; the
	// kernel then takes only the others. An argError names the argument at fault.
	bind  func(consts []value) (kernel, *argError)
	local localBind // bind for functions that depend on a zone
	// typed is bind for an overload whose result or kernel depends on the kind of the
	// first argument, as with decimals, or whose result depends on a constant.
	typed func(arg kind, consts []value) (kind, kernel, *argError)
}

// param is one parameter of an overload.
type param struct {
	name     string
	kind     kind
	constant bool
}

// needsConstant reports whether only a constant will do. A zone is bound as one, but may come from the row.
func (p param) needsConstant() bool { return p.constant && p.name != zoneParam }

// argError is a constant argument that cannot be used.
type argError struct {
	arg       int
	msg, hint string
}

func p(name string, k kind) param     { return param{name: name, kind: k} }
func fixed(name string, k kind) param { return param{name: name, kind: k, constant: true} }

// signature returns the overload as the documentation writes it.
func (o *overload) signature(name string) string {
	parts := make([]string, len(o.params))
	for i, p := range o.params {
		parts[i] = p.name + " " + p.kind.String()
		if p.needsConstant() {
			parts[i] += " constant"
		}
	}
	return fmt.Sprintf("%s(%s) %s", name, strings.Join(parts, ", "), o.result)
}

// builtins holds every function by name. The lists are in the files of their
// categories.
var builtins = map[string]*builtin{}

// categories is the order in which documentation shows them.
var categories = []string{"strings", "numbers", "time", "conversion", "encoding", "network", "nulls", "json", "arrays", "maps"}

func init() {
	for _, list := range [][]builtin{stringFunctions, regexFunctions, numberFunctions, timeFunctions, dateFunctions, parseFunctions, conversionFunctions, decimalFunctions, nullFunctions, jsonFunctions, arrayFunctions, closureFunctions} {
		addBuiltins(list)
	}
}

// addBuiltins is called by an init function. Whatever a release adds is a fallback; see released.
func addBuiltins(list []builtin) {
	for i := range list {
		b := &list[i]
		if b.Signatures == nil {
			for k := range b.overloads {
				b.Signatures = append(b.Signatures, b.overloads[k].signature(b.Name))
			}
		}
		builtins[b.Name] = b
	}
}

// Functions lists every function by category and name, the program's own first. The caller owns the slice.
func Functions() []Function {
	var out []Function
	for _, name := range own.names() {
		f := own.find(name)
		out = append(out, Function{Name: name, Category: "program", Signatures: []string{f.signature()}, Doc: f.doc})
	}
	for _, c := range categories {
		start := len(out)
		for _, b := range builtins {
			if b.Category == c && own.find(b.Name) == nil {
				f := b.Function
				f.Signatures, f.Examples = slices.Clone(f.Signatures), slices.Clone(f.Examples)
				out = append(out, f)
			}
		}
		sort.Slice(out[start:], func(i, j int) bool { return out[start+i].Name < out[start+j].Name })
	}
	return out
}
