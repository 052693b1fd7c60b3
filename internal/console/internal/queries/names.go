package queries

import (
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// names serves what a visitor can write in FROM, and the words that are names only in quotes.
func names(r *api.Request) (any, error) {
	sources, err := ask.Sources(r.Context(), r.Cluster)
	if err != nil {
		return nil, problemOf(err)
	}
	return map[string][]string{"sources": sources, "reserved": syntax.Reserved()}, nil
}
