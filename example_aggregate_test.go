package millrace_test

import (
	"fmt"

	"github.com/millrace/millrace"
)

func ExampleAggregate() {
	millrace.Aggregate("bit_or", millrace.Agg[int64, int64, int64]{
		Add:    func(bits *int64, flags int64) { *bits |= flags },
		Merge:  func(bits *int64, other int64) { *bits |= other },
		Result: func(bits int64) int64 { return bits },
	})
	type Packet struct{ Flags int }
	fmt.Println(millrace.Try[Packet](`
pipeline: flags
sources: {packets: {app: {}, schema: {flags: int64}}}
operators: {seen: {from: packets, aggregate: {compute: {flags: bit_or(flags)}}}}
sinks: {out: {from: seen, app: {}}}
`, Packet{1}, Packet{4}, Packet{5}))
	// Output: [{5}] <nil>
}
