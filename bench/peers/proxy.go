package main

import (
	"context"
	"io"
	"net"
	"sync"
	"time"
)

const roundTrip = 20 * time.Millisecond

// startProxy forwards connections from addr to target, with half of roundTrip in each direction.
func startProxy(addr, target string) (stop func(), err error) {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", target)
			if err != nil {
				near.Close() // the client reports it
				continue
			}
			context.AfterFunc(ctx, func() { near.Close() })
			running.Go(func() { delay(far, near) })
			running.Go(func() { delay(near, far) })
		}
	})
	return func() {
		listener.Close()
		cancel()
		running.Wait()
	}, nil
}

// A packet is what one read has returned.
type packet struct {
	due  time.Time
	size int
	data [128 << 10]byte
}

var packets = sync.Pool{New: func() any { return new(packet) }}

// delay copies until from ends, and then closes to. It reads on while packets wait, so it does not limit the bandwidth.
func delay(to io.WriteCloser, from io.Reader) {
	defer to.Close()
	link := make(chan *packet, 1024)
	go func() {
		defer close(link)
		for err := error(nil); err == nil; {
			p := packets.Get().(*packet)
			p.size, err = from.Read(p.data[:])
			p.due = time.Now().Add(roundTrip / 2)
			link <- p
		}
	}()
	for p := range link {
		time.Sleep(time.Until(p.due))
		_, _ = to.Write(p.data[:p.size]) // the other direction then fails too, and closes from
		packets.Put(p)
	}
}
