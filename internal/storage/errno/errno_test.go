package errno

import (
	"net"
	"syscall"
	"testing"
)

func TestAddressInUse(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, err = net.Listen("tcp", l.Addr().String())
	if !Is(err, syscall.ENOSPC, syscall.EADDRINUSE) {
		t.Errorf("%v is not EADDRINUSE", err)
	}
	if Is(err, syscall.ENOSPC) || Is(nil, syscall.ENOSPC) {
		t.Errorf("%v or nil is ENOSPC", err)
	}
}
