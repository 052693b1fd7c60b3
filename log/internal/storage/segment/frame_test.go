package segment

import (
	"errors"
	"testing"
)

func TestFramesAreChecked(t *testing.T) {
	good := AppendFrame(nil, KindStart, []byte("12345678"))
	for i := range good {
		b := append([]byte(nil), good...)
		b[i] ^= 0x10
		if _, err := ParseFrame(b, KindStart); !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrNewer) {
			t.Errorf("a flipped bit in byte %d: %v", i, err)
		}
		if _, err := ParseFrame(good[:i], KindStart); !errors.Is(err, ErrDamaged) {
			t.Errorf("cut after %d bytes: %v", i, err)
		}
	}
	if _, err := ParseFrame(good, KindNode); !errors.Is(err, ErrDamaged) {
		t.Error("another kind:", err)
	}
}
