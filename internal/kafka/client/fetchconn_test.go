package client

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/buffers"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// Each fetch must come through the pool, also after the connection has authenticated again.
func TestFetchesArePooledOnSecureConnections(t *testing.T) {
	web := httptest.NewTLSServer(nil) // for its certificate
	web.Close()
	trusting := web.Client().Transport.(*http.Transport).TLSClientConfig
	for _, mechanism := range Mechanisms {
		t.Run(mechanism, func(t *testing.T) {
			t.Parallel()
			fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"), kfake.TLS(&tls.Config{Certificates: web.TLS.Certificates}),
				kfake.EnableSASL(), kfake.Superuser(mechanism, "u", "p"), kfake.BrokerConfigs(map[string]string{"connections.max.reauth.ms": "1100"}))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(fake.Close)
			ctx := testwait.Context(t)
			conn, err := Connect(ctx, ConnectOptions{Seeds: fake.ListenAddrs(), Security: Security{TLS: trusting, Mechanism: mechanism, User: "u", Password: "p"}})
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			c, value := newTestClient(conn.Cluster()), strings.Repeat("v", buffers.MinPooled)
			p := c.NewProducer(ProducerOptions{})
			defer p.Close()
			if err := errors.Join(p.Append("t", 0, 0, nil, []byte(value)), p.Flush(ctx)); err != nil {
				t.Fatal(err)
			}
			var handshakes atomic.Int32
			fake.ControlKey(kmsg.SASLHandshake.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
				fake.KeepControl()
				handshakes.Add(1)
				return nil, nil, false
			})
			for handshakes.Load() < 3 {
				req := kmsg.NewPtrFetchRequest()
				req.MaxWaitMillis, req.MinBytes, req.MaxBytes = 10, 1<<20, 1<<20
				req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{CurrentLeaderEpoch: -1, PartitionMaxBytes: 1 << 20}}}}
				resp, memory, err := fetch(ctx, conn.Cluster().Broker(0), req)
				if err != nil || memory.buffer == nil || !bytes.Contains(resp.Topics[0].Partitions[0].RecordBatches, []byte(value)) {
					t.Fatalf("after %d handshakes: %d bytes from the pool, %v", handshakes.Load(), len(memory.buffer), err)
				}
				memory.Recycle(nil)
			}
		})
	}
}

// responseFrame returns a broker's response with that many bytes of records, and one that has no topics.
func responseFrame(version int16, correlation byte, size int) (whole, short []byte) {
	resp := kmsg.FetchResponse{Version: version, ThrottleMillis: 250, SessionID: 7}
	frame := func() []byte {
		b := []byte{0, 0, 0, 0, 0, 0, 0, correlation}
		if resp.IsFlexible() {
			b = append(b, 1, 9, 2, 'h', 'i') // a tagged field of the header
		}
		b = resp.AppendTo(b)
		binary.BigEndian.PutUint32(b, uint32(len(b)-4))
		return b
	}
	short = frame()
	resp.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: bytes.Repeat([]byte{correlation}, size)}}}}
	return frame(), short
}

// replay is a connection whose responses are fixed.
type replay struct {
	net.Conn
	responses io.Reader
}

func (r replay) Read(p []byte) (int, error) { return r.responses.Read(p) }
func (replay) Write(p []byte) (int, error)  { return len(p), nil }

// exchange writes n fetches as kgo does, and returns them with all that kgo would then read.
func exchange(version int16, n int, responses io.Reader) (fetches []*pooledFetch, read []byte, err error) {
	conn := &fetchConn{Conn: replay{responses: responses}, encoded: new(atomic.Pointer[pooledFetch])}
	for range n {
		f := &pooledFetch{FetchRequest: &kmsg.FetchRequest{Version: version}, encoded: conn.encoded}
		_, _ = conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, f, 0))
		fetches = append(fetches, f)
	}
	read, err = io.ReadAll(conn)
	return fetches, read, err
}

// A cancelled fetch can still be unanswered when the next is written. kgo must see every
// response's throttling, and what is not a fetch's response as it is.
func TestEachFetchGetsItsOwnResponse(t *testing.T) {
	sizes := []int{buffers.MinPooled, 10, 3 * buffers.MinPooled, buffers.MaxPooled, buffers.MinPooled}
	for _, version := range []int16{4, 11, 12, kmsg.NewPtrFetchRequest().MaxVersion()} {
		var sent, want []byte
		for i, size := range sizes {
			whole, short := responseFrame(version, byte(i), size)
			if size == 10 || size == buffers.MaxPooled {
				short = whole
			}
			sent, want = append(sent, whole...), append(want, short...)
		}
		fetches, read, err := exchange(version, len(sizes), iotest.HalfReader(bytes.NewReader(append(sent, "SASL"...))))
		if err != nil || !bytes.Equal(read, append(want, "SASL"...)) {
			t.Fatalf("version %d: kgo reads %d bytes, want %d (%v)", version, len(read), len(want)+4, err)
		}
		for i, f := range fetches {
			if pooled := i%2 == 0; pooled != (f.response != nil) ||
				pooled && !bytes.Equal(f.response.Topics[0].Partitions[0].RecordBatches, bytes.Repeat([]byte{byte(i)}, sizes[i])) {
				t.Errorf("version %d: fetch %d has the wrong response", version, i)
			}
		}
	}
}

// What the connection cannot decode reaches kgo unchanged, or ends in an error.
func FuzzFetchConn(f *testing.F) {
	for _, version := range []int16{4, 12} {
		whole, _ := responseFrame(version, 1, buffers.MinPooled)
		f.Add(uint8(version), whole)
		f.Add(uint8(version+1), whole)
		f.Add(uint8(version), whole[:100])
	}
	f.Add(uint8(4), []byte("HTTP/1.1 400 Bad Request"))
	f.Fuzz(func(t *testing.T, version uint8, sent []byte) {
		fetches, read, err := exchange(int16(version%20), 1, bytes.NewReader(sent))
		if fetches[0].response == nil && !bytes.HasPrefix(sent, read) || err == nil && len(read) == 0 && len(sent) > 4 {
			t.Errorf("of %d bytes, kgo reads %d (%v)", len(sent), len(read), err)
		}
	})
}
