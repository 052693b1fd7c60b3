package tier

import (
	"testing"

	"github.com/millrace/millrace/log/internal/meta"
)

// Whatever counts as a marker can be deleted, or cost a cluster its tier.
func TestMarkerNames(t *testing.T) {
	const id = "07000000000000000000000000000000"
	for name, want := range map[string]int64{
		id:                                    0,
		"00000000000000000012-" + id:          12,
		"00000000000000000012-" + id + ".bak": -1,
		"00000000000000000012-07":             -1,
		"09223372036854775807-" + id:          -1,
		"probe-1":                             -1,
		"":                                    -1,
	} {
		m, ok := parseMarker(meta.ID{1}, "01000000000000000000000000000000/marker/"+name, 0)
		if ok != (want >= 0) || ok && (m.number != want || m.id != meta.ID{7}) {
			t.Errorf("%q is %+v, %t", name, m, ok)
		}
	}
}
