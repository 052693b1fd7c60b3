//go:build !linux

package server

import (
	"net"
	"syscall"
)

// fileSocket returns nil: records are copied on this system.
func fileSocket(net.Conn) syscall.RawConn { return nil }

func sendFile(_ syscall.RawConn, _ syscall.Conn, _, _, _ int64) (int64, error) { return 0, nil }

func cork(syscall.RawConn, bool) {}
