package testseed

import (
	"net"
	"testing"
)

// A server that needs nine ports got one of them twice, and did not start.
func TestAnAddressIsHandedOutOnce(t *testing.T) {
	address := FreeAddress(t)
	if reserve(t, address) == nil {
		t.Errorf("%s was reserved a second time", address)
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	_ = l.Close()
}
