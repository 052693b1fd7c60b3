package tier

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/millrace/millrace/log/internal/storage/segment"
)

func exampleObject() (Object, *index) {
	x := &index{id: 1, topic: "a", blocks: []block{{next: 2, end: 3, maxMs: 4, crc: 5}}, aborted: []segment.AbortedEntry{{ProducerID: 6, First: 7, Marker: 8, Stable: 9}}}
	return Object{To: 2, MaxMs: 4, NewestMs: 3, ID: 1, Previous: 255, Size: 3 + int64(len(x.trailer(nil)))}, x
}

// A change of these breaks every bucket that exists.
func TestFormatIsFixed(t *testing.T) {
	o, x := exampleObject()
	if got, ok := parseObject("00000000000000000000-00000000000000000002-4-3-0000000000000001-00000000000000ff", o.Size); !ok || got != o {
		t.Errorf("the name gives %+v", got)
	}
	if _, ok := parseObject(o.name()+".copy", o.Size); ok {
		t.Error("another name counts as an object")
	}
	const want = "0000000000000001" + "00000018" + "0000000161" +
		"00000001" + "0000000000000002" + "0000000000000003" + "0000000000000004" + "00000005" +
		"00000001" + "0000000000000006" + "0000000000000007" + "0000000000000008" + "0000000000000009"
	if _, err := decodeIndex(x.encode(), o); err != nil || hex.EncodeToString(x.encode()) != want {
		t.Errorf("the index is %x: %v", x.encode(), err)
	}
}

func FuzzIndex(f *testing.F) {
	o, x := exampleObject()
	f.Add(x.encode(), o.Size)
	f.Fuzz(func(t *testing.T, payload []byte, size int64) {
		if x, err := decodeIndex(payload, Object{To: 1 << 40, ID: 1, Size: size}); err == nil && !bytes.Equal(x.encode(), payload) {
			t.Errorf("it is written again as %x", x.encode())
		}
	})
}
