package millrace_test

import (
	"context"
	"fmt"

	"github.com/millrace/millrace"
)

func ExampleLookup() {
	type Visit struct{ IP string }
	type Place struct{ Country string }
	millrace.Lookup("geo", func(ctx context.Context, v Visit) (Place, error) {
		if v.IP == "192.0.2.1" { // a real one would ask a database, with ctx
			return Place{"NZ"}, nil
		}
		return Place{}, millrace.ErrNotFound
	})
	fmt.Println(millrace.Try[struct{ IP, Country string }](`
pipeline: places
sources: {visits: {app: {}, schema: {ip: string}}}
operators: {placed: {from: visits, geo: {not_found: drop, cache_for: 1h}}}
sinks: {out: {from: placed, app: {}}}
`, Visit{"192.0.2.1"}, Visit{"192.0.2.2"}))
	// Output: [{192.0.2.1 NZ}] <nil>
}
