package testseed

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
)

// FreeAddress returns a loopback address that nothing listens on. Its port lies below those that the
// system hands out, so a connection or a listener on port 0 cannot take it meanwhile. Until the test
// ends, no other call returns it, in any process.
func FreeAddress(t testing.TB) string {
	t.Helper()
	for tries := 0; ; tries++ {
		address := fmt.Sprint("127.0.0.1:", 12_000+rand.IntN(20_000))
		if err := reserve(t, address); err == nil {
			return address
		} else if tries == 100 {
			t.Fatal(err)
		}
	}
}

// reserve holds the UDP port of the same number as a lock, which leaves the TCP port to the server.
func reserve(t testing.TB, address string) error {
	lock, err := net.ListenPacket("udp", address)
	if err != nil {
		return err
	}
	t.Cleanup(func() { _ = lock.Close() })
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return l.Close()
}
