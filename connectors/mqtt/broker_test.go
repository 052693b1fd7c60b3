package mqtt

import (
	"bytes"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/eclipse/paho.golang/packets"
)

// fakeBroker keeps one session, and sends it every message whatever its filters.
type fakeBroker struct {
	url string

	mu           sync.Mutex // guards the rest
	refusal      byte       // of every connection
	grant        byte       // of every filter
	expiry       *uint32    // that it imposes on the session
	client       net.Conn
	id           string // of the session; "" if there is none
	connect      *packets.Connect
	subscribed   []packets.SubOptions
	unsubscribed []string
	unacked      []*packets.Publish
	lastID       uint16
	disordered   bool // an acknowledgement was not for the oldest message
}

// serveTCP calls serve for each connection, and returns the URL.
func serveTCP(t *testing.T, serve func(net.Conn)) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			running.Go(func() {
				defer c.Close()
				serve(c)
			})
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		running.Wait()
	})
	return "mqtt://u:hunter2@" + l.Addr().String()
}

func newFakeBroker(t *testing.T) *fakeBroker {
	b := &fakeBroker{grant: 1}
	b.url = serveTCP(t, func(c net.Conn) {
		for p, err := packets.ReadPacket(c); err == nil && p.Type != packets.DISCONNECT; p, err = packets.ReadPacket(c) {
			b.locked(func() { b.handle(c, p.Content) })
		}
	})
	return b
}

func (b *fakeBroker) locked(do func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	do()
}

func reply(c net.Conn, p packets.Packet) {
	var b bytes.Buffer
	_, _ = p.WriteTo(&b)
	_, _ = c.Write(b.Bytes())
}

func (b *fakeBroker) handle(c net.Conn, p packets.Packet) {
	none := &packets.Properties{}
	switch p := p.(type) {
	case *packets.Connect:
		if b.client != nil {
			reply(b.client, &packets.Disconnect{ReasonCode: packets.DisconnectSessionTakenOver, Properties: none})
			_ = b.client.Close()
		}
		reply(c, &packets.Connack{ReasonCode: b.refusal, SessionPresent: b.id == p.ClientID, Properties: &packets.Properties{SessionExpiryInterval: b.expiry}})
		b.client, b.id, b.connect = c, p.ClientID, p
		b.subscribed = nil
		for _, m := range b.unacked {
			reply(c, m)
		}
	case *packets.Subscribe:
		if len(p.Subscriptions) > 8 { // as AWS IoT does
			_ = c.Close()
			return
		}
		b.subscribed = append(b.subscribed, p.Subscriptions...)
		reply(c, &packets.Suback{PacketID: p.PacketID, Reasons: slices.Repeat([]byte{b.grant}, len(p.Subscriptions)), Properties: none})
	case *packets.Unsubscribe:
		b.unsubscribed = append(b.unsubscribed, p.Topics...)
		reply(c, &packets.Unsuback{PacketID: p.PacketID, Reasons: make([]byte, len(p.Topics)), Properties: none})
	case *packets.Puback:
		if c == b.client {
			b.disordered = b.disordered || b.unacked[0].PacketID != p.PacketID
			b.unacked = b.unacked[1:]
		}
	}
}

func (b *fakeBroker) publish(payload string) {
	b.locked(func() {
		b.lastID++
		m := &packets.Publish{Topic: "a/1", QoS: 1, PacketID: b.lastID, Payload: []byte(payload), Properties: &packets.Properties{ContentType: "text/plain"}}
		b.unacked = append(b.unacked, m)
		reply(b.client, m)
	})
}
