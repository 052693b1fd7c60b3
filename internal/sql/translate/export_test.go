package translate

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/funcnames"
	"github.com/millrace/millrace/operators/expr"
)

// For the scripts, which run in pipelines and so cannot be part of this package.
var (
	Parse        = parse
	TranslateAny = translateAny
	Must         = must
	Golden       = golden
	ReadFile     = readFile
	Variables    = variables
	TypeName     = Type.name
	Element      = Type.element
	IsArray      = Type.isArray
)

const (
	SelectWord   = selectWord
	WindowClause = windowClause
)

// FunctionNames returns the names of each entry in the table.
func FunctionNames() (names [][]string) {
	for _, s := range table {
		for _, f := range s.functions {
			names = append(names, strings.Split(f.names, ", "))
		}
	}
	return names
}

// FallsThrough reports whether a call by this name reaches one of our functions untranslated.
func FallsThrough(name string) bool {
	scalar := slices.ContainsFunc(expr.Functions(), func(f expr.Function) bool { return strings.EqualFold(f.Name, name) })
	return functions[name] == nil && missing[name] == "" && (scalar && otherDialects[name] == "" || funcnames.FindAggregate(name) != nil)
}
