package server

import (
	"cmp"
	"net/netip"
	"time"
)

// Limits bounds the resources of connections. Budgets are shared by all of them.
type Limits struct {
	// FrameBytes bounds every request except Produce; 0 means 1 MiB.
	FrameBytes int
	// ProduceBytes bounds a Produce (see API.Bulk); 0 means 100 MiB, as in Kafka.
	ProduceBytes int
	// RequestBytes is the budget for frames being read or handled; 0 means 112 MiB. A tenth
	// is set aside for frames of up to 256 KiB; the rest must fit the largest Produce.
	RequestBytes int64
	// DecodeBytes is the budget for decoded requests and their responses, except records; 0
	// means 48 MiB. A request that alone needs more is rejected.
	DecodeBytes int64
	// ResponseBytes is the budget for fetched records being sent; 0 means 48 MiB.
	ResponseBytes int64
	// Pipelined bounds a connection's queues of requests and responses; 0 means 64.
	Pipelined int
	// Connections bounds the open connections of all listeners; 0 means 4096.
	Connections int
	// ConnectionsPerAddress bounds the connections from one address; 0 means a quarter of
	// Connections, and no limit for loopback.
	ConnectionsPerAddress int
	// ConnectionsOfAddress overrides ConnectionsPerAddress by IP; 0 means no limit.
	ConnectionsOfAddress map[string]int
	// Unauthenticated bounds the connections that have not completed TLS and SASL; 0 means
	// an eighth of Connections, clamped to 64..1024 and to half of Connections.
	Unauthenticated int
	// Idle is how long a connection may send no request; 0 means 10 min.
	Idle time.Duration
	// AuthTimeout bounds the TLS handshake and SASL login together; 0 means 15 s.
	AuthTimeout time.Duration
	// AuthBytes sizes two budgets for unauthenticated clients, one for frames and one for
	// decoding, so that authenticated clients never wait for them; 0 means 8 MiB.
	AuthBytes int64
	// FrameTimeout bounds the write of each 256 KiB of a response and, while others wait
	// for memory, the transfer of a whole request or response; 0 means 30 s.
	FrameTimeout time.Duration
	// ChunkTimeout bounds the read of each 256 KiB of a request; 0 means 5 s.
	ChunkTimeout time.Duration
}

// SetDefaults replaces zero fields with their defaults.
func (l *Limits) SetDefaults() {
	l.FrameBytes = cmp.Or(l.FrameBytes, 1<<20)
	l.ProduceBytes = cmp.Or(l.ProduceBytes, 100<<20)
	l.RequestBytes = cmp.Or(l.RequestBytes, 112<<20)
	l.DecodeBytes = cmp.Or(l.DecodeBytes, 48<<20)
	l.ResponseBytes = cmp.Or(l.ResponseBytes, 48<<20)
	l.Pipelined = cmp.Or(l.Pipelined, 64)
	l.Connections = cmp.Or(l.Connections, 4096)
	l.Unauthenticated = cmp.Or(l.Unauthenticated, max(min(max(l.Connections/8, 64), 1024, l.Connections/2), 1))
	l.Idle = cmp.Or(l.Idle, 10*time.Minute)
	l.AuthTimeout = cmp.Or(l.AuthTimeout, 15*time.Second)
	l.AuthBytes = cmp.Or(l.AuthBytes, 8<<20)
	l.FrameTimeout = cmp.Or(l.FrameTimeout, 30*time.Second)
	l.ChunkTimeout = cmp.Or(l.ChunkTimeout, 5*time.Second)
}

func (l *Limits) smallRequestBytes() int64 { return max(l.RequestBytes/10, 1) }

func (l *Limits) largeRequestBytes() int64 {
	return max(l.RequestBytes-l.smallRequestBytes(), int64(l.ProduceBytes))
}

// perAddress returns a host's connection limit, or 0 for none. Loopback has none by
// default, because all local clients share that address.
func (l *Limits) perAddress(host string) int {
	if n, ok := l.ConnectionsOfAddress[host]; ok {
		return n
	}
	if l.ConnectionsPerAddress > 0 {
		return l.ConnectionsPerAddress
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.Unmap().IsLoopback() {
		return 0
	}
	return max(l.Connections/4, 1)
}
