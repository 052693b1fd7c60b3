package testseed

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
)

// FreeAddress returns a loopback address that nothing listens on. Its port lies below those that the
// system hands out, so a connection or a listener on port 0 cannot take it meanwhile.
func FreeAddress(t testing.TB) string {
	t.Helper()
	for tries := 0; ; tries++ {
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", 12_000+rand.IntN(20_000)))
		if err == nil {
			_ = l.Close()
			return l.Addr().String()
		} else if tries == 100 {
			t.Fatal(err)
		}
	}
}
