package statestore

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // every store allocates its buffers
	m.Run()
}
