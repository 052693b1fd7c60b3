package server

import "testing"

func TestPerAddress(t *testing.T) {
	own := map[string]int{"10.0.0.1": 7, "10.0.0.2": 0}
	for _, c := range []struct {
		limits Limits
		host   string
		want   int
	}{
		{Limits{Connections: 100}, "10.0.0.9", 25}, {Limits{Connections: 100}, "127.0.0.1", 0}, {Limits{Connections: 100}, "::1", 0},
		{Limits{Connections: 100, ConnectionsPerAddress: 3}, "127.0.0.1", 3},
		{Limits{Connections: 100, ConnectionsOfAddress: own}, "10.0.0.1", 7}, {Limits{Connections: 100, ConnectionsOfAddress: own}, "10.0.0.2", 0},
		{Limits{Connections: 2}, "pipe", 1},
	} {
		if got := c.limits.perAddress(c.host); got != c.want {
			t.Errorf("%s of %+v: %d, want %d", c.host, c.limits, got, c.want)
		}
	}
}
