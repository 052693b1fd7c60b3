package console

import (
	"cmp"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/internal/console/internal/queries"
)

// Queries configures /v1/query. The zero value turns it off.
//
// The console runs queries in processes that it starts from the same program, without its environment.
// A program that sets Slots must therefore call QueryMain, as package cli does.
type Queries struct {
	// Slots is how many queries run at once.
	Slots int
	// Timeout bounds a query, including its wait for a slot; 0 means 20 seconds.
	Timeout time.Duration
	// MemoryBytes bounds the memory of each query's process; 0 means 512 MiB. Up to half of it holds the
	// rows of the sinks that are queried.
	MemoryBytes int64
	// Dir is where queries create their temporary directories; "" means os.TempDir(). Unless it is "", they also keep
	// indexes of times there, in query-index, so no other user may be able to write to it.
	Dir string
	// Logger reports processes that end without an answer; nil means slog.Default().
	Logger *slog.Logger
}

// QueryMain runs queries and never returns, if a console has started this process for them. Otherwise it does nothing.
// Call it early in main with os.Args[1:], after registering functions and formats.
func QueryMain(args []string) { queries.Main(args) }

// runner returns nil if queries are off.
func (q Queries) runner() *queries.Runner {
	if q.Slots <= 0 {
		return nil
	}
	limits := queries.NewLimits(cmp.Or(q.Timeout, 20*time.Second), cmp.Or(q.MemoryBytes, 512<<20))
	r := queries.NewRunner(q.Slots, limits, cmp.Or(q.Dir, os.TempDir()), cmp.Or(q.Logger, slog.Default()))
	if q.Dir != "" {
		r.IndexDir = filepath.Join(q.Dir, "query-index")
	}
	return r
}
