package objectstore

import (
	"crypto/tls"
	"net"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

func TestTheSendQueueIsVisibleBelowTLS(t *testing.T) {
	deaf, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer deaf.Close()
	c, err := dial(t.Context(), "tcp", deaf.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	var writing sync.WaitGroup
	defer writing.Wait()
	defer c.Close()
	writing.Go(func() { _, _ = c.Write(make([]byte, 16<<20)) })
	testwait.Until(t, "bytes in the queue", func() bool { return unacknowledged(tls.Client(c, nil)) > 0 })
}
