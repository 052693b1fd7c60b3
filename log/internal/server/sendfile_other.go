//go:build !linux

package server

import (
	"net"
	"syscall"
)

// fileSocket returns nil: records are copied on this system.
func fileSocket(net.Conn) syscall.RawConn { return nil }

func sendFile(syscall.RawConn, syscall.Conn, int64, int64) (sent int64, err error) { return 0, nil }
