package expr

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/expr-lang/expr/ast"
	exprbuiltin "github.com/expr-lang/expr/builtin"
	"github.com/expr-lang/expr/conf"
	"github.com/expr-lang/expr/parser"

	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/internal/contract/funcnames"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/program/gocall"
)

// own holds the functions that the program has registered.
var own ownFunctions

type ownFunctions struct {
	mu     sync.RWMutex
	byName map[string]*ownFunction
}

// ownFunction is a Go function with the types that expressions see.
type ownFunction struct {
	name, doc string
	params    []goType
	result    goType
	newFrame  func() *gocall.Frame // a field, so that a program that registers nothing links no calls
}

// goType is the type of a parameter or a result.
type goType struct {
	layout  *bind.Layout
	shape   *shape
	pointer bool
}

// Register adds a Go function to all expressions that are compiled from now on; millrace.Func describes it.
// It fails for a type that is not supported, and for a name that is taken or reserved.
func Register(name, doc string, fn any) error {
	if tree, err := own.parseWith(name+"()", name); err != nil || !isCallOf(tree.Node, name) {
		return errors.New("an expression cannot call that name; use letters, digits and underscores, and no keyword")
	}
	if naming.Reserved(naming.Function, name) {
		return errors.New("the name is that of a built-in function; choose another")
	}
	f, err := inspect(reflect.ValueOf(fn))
	if err != nil {
		return err
	}
	f.name, f.doc = name, doc
	own.mu.Lock()
	defer own.mu.Unlock()
	if own.byName[name] != nil {
		return errors.New("the name is registered twice")
	}
	if own.byName == nil {
		own.byName = map[string]*ownFunction{}
	}
	own.byName[name] = f
	funcnames.AddOwn(name)
	return nil
}

func isCallOf(n ast.Node, name string) bool {
	call, ok := n.(*ast.CallNode)
	if !ok {
		return false
	}
	callee, ok := call.Callee.(*ast.IdentifierNode)
	return ok && callee.Value == name
}

func inspect(fn reflect.Value) (f *ownFunction, err error) {
	switch {
	case !fn.IsValid(), fn.Kind() == reflect.Func && fn.IsNil():
		return nil, errors.New("nil is not a function")
	case fn.Kind() != reflect.Func:
		return nil, fmt.Errorf("a value of type %s is not a function", fn.Type())
	}
	t := fn.Type()
	switch n := t.NumOut(); {
	case t.IsVariadic():
		return nil, errors.New("the function is variadic; take a slice, and call it with [a, b]")
	case n == 0 || n > 2 || t.Out(0) == reflect.TypeFor[error]() || n == 2 && t.Out(1) != reflect.TypeFor[error]():
		return nil, errors.New("the function must return a value, or a value and an error")
	}
	f = &ownFunction{params: make([]goType, t.NumIn()), newFrame: func() *gocall.Frame { return gocall.NewFrame(fn) }}
	for i := range f.params {
		if f.params[i], err = goTypeOf(t.In(i)); err != nil {
			return nil, fmt.Errorf("parameter %d: %w", i+1, err)
		}
	}
	if f.result, err = goTypeOf(t.Out(0)); err != nil {
		return nil, fmt.Errorf("result: %w", err)
	}
	return f, nil
}

func goTypeOf(t reflect.Type) (goType, error) {
	layout, err := bind.OfType(t)
	if err != nil {
		return goType{}, err
	}
	g, schema := goType{layout: layout, pointer: t.Kind() == reflect.Pointer}, layout.Schema()
	if layout.Single() {
		g.shape = columnShape(schema.Columns[0].Type)
	} else {
		g.shape = entriesShape(schema, schema.Entries())
		if len(schema.Columns) == 0 {
			return g, fmt.Errorf("%s has no field", t)
		}
	}
	g.shape.null = g.pointer
	return g, nil
}

func (o *ownFunctions) find(name string) *ownFunction {
	o.mu.RLock()
	defer o.mu.RUnlock()
	return o.byName[name]
}

func (o *ownFunctions) names() []string {
	o.mu.RLock()
	defer o.mu.RUnlock()
	return slices.Sorted(maps.Keys(o.byName))
}

func (o *ownFunctions) parse(text string) (*parser.Tree, error) {
	return o.parseWith(text, o.names()...)
}

// parseWith parses the calls of names as plain ones. The parser would expect a closure after some, such as reduce.
func (*ownFunctions) parseWith(text string, names ...string) (*parser.Tree, error) {
	if len(names) == 0 {
		return parser.Parse(text)
	}
	config := conf.CreateNew()
	for _, name := range names {
		config.Functions[name] = &exprbuiltin.Function{Name: name}
	}
	return parser.ParseWithConfig(text, config)
}

func (f *ownFunction) signature() string {
	params := make([]string, len(f.params))
	for i, p := range f.params {
		params[i] = goTypeName(p.shape, true)
	}
	return fmt.Sprintf("%s(%s) %s", f.name, strings.Join(params, ", "), goTypeName(f.result.shape, true))
}

// goTypeName writes the shape of a Go type. Inside another, a list does not tell whether it is a pointer.
func goTypeName(s *shape, outermost bool) string {
	name := s.kind.String()
	switch {
	case s.kind == kList:
		name = "[" + goTypeName(s.elem, false) + "]"
	case s.isMap():
		name = "{" + goTypeName(s.elem, false) + "}"
	case s.kind == kObject:
		members := make([]string, len(s.fields))
		for i, f := range s.fields {
			members[i] = f.name + ": " + goTypeName(f.shape, false)
		}
		name = "{" + strings.Join(members, ", ") + "}"
	case s.kind == kAny:
		return "json"
	case s.kind.isDecimal():
		name = "decimal"
	}
	if s.null && (outermost || !s.kind.nested()) {
		name += "|null"
	}
	return name
}
