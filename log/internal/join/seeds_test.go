package join

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// A node exited if its own name did not resolve yet.
func TestSeedWaitsForItsName(t *testing.T) {
	attempts := 0
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := Open(ctx, Options{
		FS: vfstest.NewMem(), DataDir: "data", Now: time.Now, Logger: slog.New(slog.DiscardHandler), Waiting: func(string) {},
		Listen: "a.example:1", Seeds: []string{"a.example:1", "b.example:1"}, Secret: renew.Fixed([]byte("secret")),
		Bind: func(address string) (*net.TCPListener, error) {
			if attempts++; attempts == 2 {
				cancel()
			}
			return nil, &net.DNSError{Name: address, Err: "no such host", IsNotFound: true}
		},
	})
	if attempts != 2 || err == nil || !strings.Contains(err.Error(), "no such host") {
		t.Errorf("after %d attempts: %v", attempts, err)
	}
}

// Nodes with identical flags listen on all interfaces, and learn their addresses from the list.
func TestSeedAdoptsItsOwnEntry(t *testing.T) {
	var members []*Member
	var seeds []string
	for range 2 {
		l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			t.Fatal(err)
		}
		m := &Member{listener: l, address: "machine:1", guessed: true}
		defer m.Close()
		members, seeds = append(members, m), append(seeds, l.Addr().String())
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var finding sync.WaitGroup
	var waited sync.WaitGroup
	for _, m := range members {
		waited.Add(1)
		done := sync.OnceFunc(waited.Done)
		// The third seed is silent, so both keep answering.
		m.opts = Options{Seeds: append(seeds, "127.0.0.1:0"), Secret: renew.Fixed([]byte("secret")), Logger: slog.New(slog.DiscardHandler), Waiting: func(reason string) {
			if strings.Contains(reason, "once all 3 seeds have answered") {
				done()
			}
		}}
		err := m.install(state{})
		if err == nil {
			m.seeder, err = newSeeder(m, false)
		}
		if err != nil {
			t.Fatal(err)
		}
		finding.Go(func() { _ = m.seeder.find(ctx) })
	}
	waited.Wait()
	cancel()
	finding.Wait()
	for i, m := range members {
		if m.address != seeds[i] {
			t.Errorf("the seed at %s advertises %s", seeds[i], m.address)
		}
	}
}
