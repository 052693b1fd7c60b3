package broker

import (
	"runtime"
	"runtime/metrics"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/wire/wiretest"
)

// TestIdleConnectionsTakeLittle: docs/guide/server.md says what an open connection takes. It
// took 30 KB, most of it for requests that it did not have.
func TestIdleConnectionsTakeLittle(t *testing.T) {
	if raceDetector {
		t.Skip("the race detector takes memory of its own")
	}
	connections := testseed.Size(400, 1000)
	_, addr := testBroker(t, server.Limits{})
	used := func() uint64 {
		for range 8 { // each collection halves stacks that are too large
			runtime.GC()
		}
		s := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
		metrics.Read(s)
		return s[0].Value.Uint64() + s[1].Value.Uint64()
	}
	before := used()
	open := make([]*wiretest.Client, connections)
	for i := range open {
		open[i] = wiretest.Dial(t, addr)
		wiretest.Ask[*kmsg.ApiVersionsResponse](open[i], kmsg.NewPtrApiVersionsRequest())
	}
	each := int(used()-before) / connections
	t.Logf("%d bytes a connection", each)
	if each > idleConnectionBytes {
		t.Errorf("an idle connection takes %d bytes, more than %d", each, idleConnectionBytes)
	}
	runtime.KeepAlive(open)
}

// idleConnectionBytes is what an open connection takes while it asks nothing.
const idleConnectionBytes = 20 << 10
