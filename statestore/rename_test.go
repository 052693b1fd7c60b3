package statestore

import (
	"bytes"
	"maps"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// The records must be those that the new name would have written, or later writes would leave pieces behind.
func TestRename(t *testing.T) {
	s := openStore(t, vfstest.NewMem())
	defer s.Close()
	task := restoreTask(t, s, []int32{0}, &changelog{})
	entries := func(name string, through func(recordFunc) recordFunc) map[string]string {
		v, records := task.View(name), map[string]string{}
		for key, size := range map[string]int{"small": 10, "at the limit": pieceBytes - 40, "large": 3 * pieceBytes, strings.Repeat("l", maxRecordKey): 1} {
			if err := v.Put(0, 7, []byte(key), bytes.Repeat([]byte("v"), size)); err != nil {
				t.Fatal(err)
			}
		}
		task.Commit()
		err := v.Entries(through(func(_ int32, key, value []byte) error {
			records[string(key)] = string(value)
			return nil
		}))
		if err != nil {
			t.Fatal(err)
		}
		return records
	}
	const longer = "an_operator_with_a_longer_name@17"
	got := entries("op", func(put recordFunc) recordFunc { return Rename(map[string]string{"op": longer}, put) })
	if want := entries(longer, func(put recordFunc) recordFunc { return put }); !maps.Equal(got, want) {
		t.Errorf("%d records, want %d, or others", len(got), len(want))
	}
}
