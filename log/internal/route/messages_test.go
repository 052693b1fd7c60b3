package route

import (
	"bytes"
	"encoding/hex"
	"strings"
	"testing"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/share"
	"github.com/millrace/millrace/log/internal/txn"
)

// Nodes of different releases exchange these bytes, so no struct in them may change.
func TestLayoutsAreFixed(t *testing.T) {
	l := Leadership{meta.ID{15: 1}, 2, 3}
	const leadership = "00000000000000000000000000000001 00000002 00000003"
	const head = "0000000000000001 00000002 0000000000000003 0000000000000004 00000005"
	for want, got := range map[string][]byte{
		"0000000000000009 0000000000000006 0007 0002 00000001" + leadership: encode(verifyHeader{9, 6, 7, 2}, []Leadership{l}),
		"0000000000000009 00000001" + leadership + "00000004 0000000000000005 0000000000000006 0007 0002 01": encode(uint64(9),
			[]marker{{l, txn.Stamp{CoordinatorEpoch: 4, End: 5}, 6, 7, 2, true}}),
		"0000000000000009 01" + leadership[:41] + head + "00000001 0000000000000006 0000000000000007 0008": encode(
			shareRequest{9, true, l.Topic, 2, shareHead{1, 2, 3, 4, 5}}, []share.Run{{First: 6, Last: 7, Deliveries: 8}}),
		"02" + head + "00000000": encode(shareResponse{2, shareHead{1, 2, 3, 4, 5}}, []share.Run{}),
	} {
		if hex.EncodeToString(got) != strings.ReplaceAll(want, " ", "") {
			t.Errorf("got %x, want %s", got, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	valid := append(encode(verifyHeader{9, 6, 7, 2}, []Leadership{{Partition: 1}}), "id"...)
	for n := range len(valid) + 1 {
		f.Add(valid[:n])
	}
	f.Add(bytes.Repeat([]byte{0xff}, 64))
	f.Fuzz(func(t *testing.T, b []byte) {
		header, list, rest, err := decode[verifyHeader, Leadership](b)
		if err == nil && !bytes.Equal(append(encode(header, list), rest...), b) {
			t.Errorf("%x decodes to %+v, %+v, %x", b, header, list, rest)
		}
	})
}
