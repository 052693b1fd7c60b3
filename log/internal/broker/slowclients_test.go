package broker

import (
	"context"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/server"
	"github.com/millrace/millrace/log/internal/wire"
	"github.com/millrace/millrace/log/internal/wire/wiretest"
)

// produceOf is a Produce whose frame has about so many bytes.
func produceOf(bytes int) *kmsg.ProduceRequest {
	req := produceRequest()
	rt, rp := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	rp.Records = make([]byte, bytes)
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	return req
}

// answering answers every Produce at once.
var answering = stub{wire.KeyProduce, func(_ context.Context, _ *call, req kmsg.Request) (result, error) {
	resp := req.ResponseKind().(*kmsg.ProduceResponse)
	resp.Topics = []kmsg.ProduceResponseTopic{}
	return result{now: resp}, nil
}}

// sendAt sends at so many bytes a second.
func sendAt(client net.Conn, b []byte, rate int) error {
	const step = 8 << 10
	for len(b) > 0 {
		n := min(step, len(b))
		if _, err := client.Write(b[:n]); err != nil {
			return err
		}
		b = b[n:]
		time.Sleep(time.Second * time.Duration(n) / time.Duration(rate))
	}
	return nil
}

// takeAnswer reads one response.
func takeAnswer(client net.Conn) error {
	var head [4]byte
	if _, err := io.ReadFull(client, head[:]); err != nil {
		return err
	}
	_, err := io.CopyN(io.Discard, client, int64(binary.BigEndian.Uint32(head[:])))
	return err
}

// TestSlowClientsHoldNobodyUp: two clients that announced 100 MiB and sent them slowly
// stopped everybody for half a minute, heartbeats included, and so did a flood with a
// megabyte each. Here clients of all kinds send much more than there is memory: some
// slowly, some announce a request and send a part of it, or nothing. Small requests are
// answered as if those were not there, and whoever sends at an honest pace gets through.
func TestSlowClientsHoldNobodyUp(t *testing.T) {
	rng := seeded(t)
	original, _ := testBroker(t, server.Limits{RequestBytes: 4500 << 10, ProduceBytes: 4 << 20, DecodeBytes: 256 << 10}, answering)
	original.opts.Strict = false // it would write all of it once more
	for range testseed.Size(1, 5) {
		synctest.Test(t, func(t *testing.T) { flood(t, cloneBroker(original), rand.New(rand.NewPCG(rng.Uint64(), 0))) })
	}
}

func flood(t *testing.T, b *Broker, rng *rand.Rand) {
	over := make(chan struct{})
	var liars sync.WaitGroup
	honest, finished := 0, make(chan int, 1000)
	frame := wiretest.Frame(produceOf(3<<20), 1)
	for range 20 + rng.IntN(60) {
		client, _ := serveOne(b)
		size := 1 + rng.IntN(3<<20)
		if rng.IntN(2) == 0 { // it announces more than it sends, and comes again when it is cut
			liars.Go(func() {
				for {
					_ = sendAt(client, frame[:min(size, len(frame)-1)], 64<<10)
					select {
					case <-over:
						_ = client.Close()
						return
					case <-time.After(time.Second):
						client, _ = serveOne(b)
					}
				}
			})
			continue
		}
		honest++
		own, pace := wiretest.Frame(produceOf(min(size, 1<<20)), 1), 64<<10+rng.IntN(10<<20)
		go func() {
			if err := sendAt(client, own, pace); err == nil && takeAnswer(client) == nil {
				finished <- len(own)
			} else {
				t.Errorf("a request of %d bytes did not get through: %v", len(own), err)
				finished <- 0
			}
			_ = client.Close()
		}()
	}
	small, _ := serveOne(b)
	for range 2000 {
		began := time.Now()
		if _, err := small.Write(wiretest.Frame(produceOf(100), 1)); err != nil {
			t.Fatalf("after %v: %v", time.Since(began), err)
		}
		if err := takeAnswer(small); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took != 0 {
			t.Fatalf("a small request took %v", took)
		}
		time.Sleep(20 * time.Millisecond)
	}
	for range honest {
		<-finished
	}
	_ = small.Close()
	close(over)
	b.Drain(t.Context())
	liars.Wait()
	synctest.Wait()
	if used := b.server.Budgets()[0].Used + b.server.Budgets()[1].Used; used != 0 {
		t.Errorf("%d bytes are reserved when all have gone", used)
	}
}
