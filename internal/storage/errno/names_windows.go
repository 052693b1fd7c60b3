package errno

import (
	"syscall"

	"golang.org/x/sys/windows"
)

// posixNames translates the errors that callers test for.
var posixNames = map[syscall.Errno]syscall.Errno{
	windows.ERROR_CONNECTION_REFUSED:  syscall.ECONNREFUSED,
	windows.ERROR_DISK_FULL:           syscall.ENOSPC,
	windows.ERROR_DISK_QUOTA_EXCEEDED: syscall.EDQUOT,
	windows.ERROR_HANDLE_DISK_FULL:    syscall.ENOSPC,
	windows.ERROR_NETNAME_DELETED:     syscall.ECONNRESET,
	windows.ERROR_NOT_ENOUGH_MEMORY:   syscall.ENOMEM,
	windows.ERROR_NO_SYSTEM_RESOURCES: syscall.ENOMEM,
	windows.WSAEADDRINUSE:             syscall.EADDRINUSE,
	windows.WSAEADDRNOTAVAIL:          syscall.EADDRNOTAVAIL,
	windows.WSAECONNABORTED:           syscall.EPIPE,
	windows.WSAECONNREFUSED:           syscall.ECONNREFUSED,
	windows.WSAECONNRESET:             syscall.ECONNRESET,
	windows.WSAEMFILE:                 syscall.EMFILE,
	windows.WSAENETDOWN:               syscall.ENETDOWN,
	windows.WSAENOBUFS:                syscall.ENOBUFS,
}
