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

// sendFile hands a file's cached pages to a socket: the least bytes, and up to the most if that needs
// no wait. The socket refers to the pages until the peer has the bytes, so they must not change
// even after sendFile has returned.
//
// An error means that the socket was closed or its deadline has passed. If the system call fails,
// sendFile only sends less. io.Copy would need a descriptor for each reader, for its position.
func sendFile(socket syscall.RawConn, file syscall.Conn, at, least, most int64) (sent int64, err error) {
	raw, err := file.SyscallConn()
	if err != nil {
		return 0, nil
	}
	_ = raw.Control(func(from uintptr) {
		err = socket.Write(func(to uintptr) (done bool) {
			for sent < least {
				switch n, errno := unix.Sendfile(int(to), int(from), &at, int(most-sent)); {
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

// cork holds back packets that are not full, so that the few bytes between two files get none of
// their own. Turning it off sends the rest.
func cork(socket syscall.RawConn, on bool) {
	value := 0
	if on {
		value = 1
	}
	_ = socket.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_CORK, value) })
}
