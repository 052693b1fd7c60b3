package millrace_test

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace"
)

func ExampleFunc_bytes() {
	millrace.Func("from_long", func(b []byte) (int64, error) {
		if len(b) != 8 {
			return 0, fmt.Errorf("a long has 8 bytes, not %d", len(b))
		}
		return int64(binary.BigEndian.Uint64(b)), nil
	})
	millrace.Func("to_long", func(n int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(n)) })

	type Record struct{ K, Value []byte }
	fmt.Println(millrace.Try[Record](`
pipeline: doubled
sources:
  counts: {topic: counts, format: bytes, record: {k: key_bytes}}
operators:
  twice: {from: counts, set: {value: to_long(2 * from_long(value))}}
sinks:
  out: {from: twice, topic: doubled, format: bytes, key: k}
`, Record{[]byte{255}, []byte{0, 0, 0, 0, 0, 0, 0, 200}}))
	// Output: [{[255] [0 0 0 0 0 0 1 144]}] <nil>
}
