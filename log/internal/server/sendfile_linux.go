package server

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// fileSocket returns nc's socket if sendFile can write to it, and nil otherwise, as for TLS.
func fileSocket(nc net.Conn) syscall.RawConn {
	tcp, ok := nc.(*net.TCPConn)
	if !ok {
		return nil
	}
	socket, _ := tcp.SyscallConn() // nil after an error
	return socket
}

// sendFile hands size bytes of a file's cached pages to a socket. The socket refers to the pages
// until the peer has the bytes, so they must not change even after sendFile has returned.
//
// An error means that the socket was closed or its deadline has passed. If the system call fails,
// sendFile only sends less. io.Copy would need a descriptor for each reader, for its position.
func sendFile(socket syscall.RawConn, file syscall.Conn, at, size int64) (sent int64, err error) {
	raw, err := file.SyscallConn()
	if err != nil {
		return 0, nil
	}
	_ = raw.Control(func(from uintptr) {
		err = socket.Write(func(to uintptr) (done bool) {
			for sent < size {
				switch n, errno := unix.Sendfile(int(to), int(from), &at, int(size-sent)); {
				case errno == unix.EINTR:
				case errno != nil || n == 0:
					return errno != unix.EAGAIN
				default:
					sent += int64(n)
				}
			}
			return true
		})
	})
	return sent, err
}
