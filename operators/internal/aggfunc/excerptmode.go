package aggfunc

import (
	"bytes"
	"encoding/binary"

	"github.com/millrace/millrace/statestore"
)

// modePicker picks the most frequent value of a stream. Counts only rise, so only the value of a new row can overtake it.
type modePicker struct {
	*excerpted
	desc bool
}

func (m *modePicker) change(g *Groups, group statestore.Slot, value []byte, _, is int64) error {
	most := &m.words(g.Table, group)[excerptRows]
	if uint64(is) < *most || uint64(is) == *most && (bytes.Compare(value, m.picked(g.Table, group)) > 0) != m.desc {
		return nil
	}
	*most = uint64(is)
	return m.pick(g.Table, group, value)
}

func (*modePicker) settle(*Groups, []statestore.Slot) error { return nil }

// modeRank returns the rank for a rankedPicker that picks the most frequent value of a table.
func modeRank(desc bool) func(dst, value []byte, rows int64) []byte {
	return func(dst, value []byte, rows int64) []byte {
		dst = binary.BigEndian.AppendUint64(dst, ^uint64(rows))
		if desc {
			dst = appendDirected(dst, value, true)
		}
		return dst
	}
}
