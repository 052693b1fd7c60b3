package transport

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/log/internal/replication"
)

var (
	someKey   = Key{[16]byte{1, 15: 2}, 3}
	someFetch = replication.Fetch{BrokerEpoch: 4, ID: 5, LeaderEpoch: 6, PartitionEpoch: 7, Offset: 8, LastEpoch: -1,
		LogStart: 9, HighWatermark: 10, HorizonStamp: 11, Leave: true}
	someAnswer = answer{key: someKey, throttled: 2, batches: []byte("abc"), Answer: replication.Answer{BrokerEpoch: 4, ID: 5, LogStart: 6,
		HighWatermark: 7, LogEnd: 8, Horizon: replication.Horizon{Offset: 9, Stamp: 10}, DivergingEpoch: 11, DivergingEnd: 12, Compacted: true}}
)

func encodeAnswer(a answer) []byte {
	var f Frame
	copy(f.Buffer(len(a.batches)), a.batches)
	f.add(&a)
	return f.bytes
}

// TestFrameLayout pins the bytes, which nodes of different versions exchange.
func TestFrameLayout(t *testing.T) {
	const head = "01000000000000000000000000000002 00000003 0000000000000004 0000000000000005 "
	d := unhex(t, head+"00000006 00000007 0000000000000008 ffffffff 0000000000000009 000000000000000a 000000000000000b 01")
	if key, f, err := d.fetch(); err != nil || key != someKey || f != someFetch || len(d) > 0 {
		t.Errorf("%v %+v, %v", key, f, err)
	}
	d = unhex(t, head+"00 0000000000000006 0000000000000007 0000000000000008 0000000000000009 000000000000000a "+
		"0000000b 000000000000000c 01 00000002 00000003 616263")
	if a, err := d.answer(); err != nil || !reflect.DeepEqual(a, someAnswer) || len(d) > 0 {
		t.Errorf("%+v, %v", a, err)
	}
}

func unhex(t *testing.T, s string) decoder {
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// FuzzDecoder checks that whatever decodes is encoded to the same bytes.
func FuzzDecoder(f *testing.F) {
	for _, b := range [][]byte{appendFetch(nil, someKey, &someFetch), encodeAnswer(someAnswer)} {
		f.Add(b)
		f.Add(b[:len(b)-1])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		d := decoder(b)
		if key, fetch, err := d.fetch(); err == nil && !bytes.Equal(appendFetch(nil, key, &fetch), b[:fetchBytes]) {
			t.Errorf("fetch %+v", fetch)
		}
		d = b
		if a, err := d.answer(); err == nil && !bytes.Equal(encodeAnswer(a), b[:len(b)-len(d)]) {
			t.Errorf("answer %+v", a)
		}
	})
}
