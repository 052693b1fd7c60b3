package upgrade

import (
	"fmt"
	"hash/maphash"
	"slices"
	"testing"
)

func TestLiveKeys(t *testing.T) {
	l := newLiveKeys()
	key := make([]byte, 1) // a reader reuses its buffer
	set := func(partition int32, keys string, live bool) {
		for _, key[0] = range []byte(keys) {
			l.set(partition, key, live)
		}
	}
	expect := func(want ...string) {
		t.Helper()
		var got []string
		err := l.deleteAll(func(partition int32, key, value []byte) error {
			if value == nil {
				got = append(got, fmt.Sprintf("%d/%s", partition, key))
			}
			return nil
		})
		if err != nil || !slices.Equal(got, want) || l.sizeBytes() != 0 {
			t.Errorf("tombstones for %v, want %v; %d bytes are left; error %v", got, want, l.sizeBytes(), err)
		}
	}
	set(0, "cabac", true)
	set(1, "a", true)
	set(0, "abz", false)
	set(0, "b", true)
	expect("0/c", "0/b", "1/a")

	set(0, "a", true)
	l.index[maphash.String(l.seed, "b")] = 0 // as if both had the same hash
	set(0, "b", false)
	set(0, "b", true)
	expect("0/a", "0/b")
}
