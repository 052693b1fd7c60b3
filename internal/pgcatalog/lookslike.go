package pgcatalog

import (
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// LooksLikeRelation reports whether a source has the name of a relation of the catalog. It lists no sinks, so it can
// mistake a sink with such a name.
func LooksLikeRelation(source *syntax.Source) bool {
	name := strings.ToLower(source.Name)
	if schema, _, dotted := strings.Cut(name, "."); dotted {
		return schema == systemSchema || schema == standardSchema
	}
	return !source.Literal && strings.HasPrefix(name, "pg_")
}
