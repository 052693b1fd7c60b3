package bind

import (
	"net/netip"
	"reflect"
	"unsafe"
)

// A netip.Addr keeps its family and zone behind a unique.Handle, which Go compares by address. State stores what
// the handle points to, so a decoded copy must be replaced by the handle that all other addresses have.

var zoneField, _ = reflect.TypeFor[netip.Addr]().FieldByName("z")

// addrDetail is the memory behind the handle. TestStateOfAnAddressKeepsItsLayout fails if Go changes it.
type addrDetail struct {
	isV6 bool
	zone string
}

// internZone replaces the decoded handle at p.
func internZone(p unsafe.Pointer) {
	detail := *(**addrDetail)(p)
	if detail == nil {
		return
	}
	addr := netip.IPv4Unspecified()
	if detail.isV6 {
		addr = netip.IPv6Unspecified().WithZone(detail.zone)
	}
	*(*unsafe.Pointer)(p) = *(*unsafe.Pointer)(unsafe.Add(unsafe.Pointer(&addr), zoneField.Offset))
}
