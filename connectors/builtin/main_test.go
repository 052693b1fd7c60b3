package builtin_test

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // each run opens a node, whose buffers are soon garbage
	m.Run()
}
