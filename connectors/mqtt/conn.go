package mqtt

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/eclipse/paho.golang/packets"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/net/renew"
)

const (
	// receiveMaximum is how many messages the broker may send ahead of our acknowledgements. Mosquitto's
	// default is 20, and it drops what exceeds its queue, so one slow append would lose most of a burst.
	receiveMaximum = 4096
	keepAlive      = 30 * time.Second
	// timeout bounds connecting and every write.
	timeout = 10 * time.Second
	// closeTimeout is how long the broker may take to close its side.
	closeTimeout = time.Second
)

// broker is where a source connects.
type broker struct {
	address string
	url     *renew.Value[*url.URL] // for its user and password
	secure  bool
	tls     netconf.TLS
}

// conn is the connection of a subscriber. One goroutine at a time reads it, and any may write.
//
// paho's client is not used, only its packets. It reads a message of any size, sends acknowledgements on a
// timer and drops the last ones when it closes, and searches a list for each.
type conn struct {
	net.Conn
	in      *bufio.Reader
	resumed bool          // the broker had the session
	expiry  time.Duration // for which the broker will keep it
	silence time.Duration // after which the broker counts as gone

	interrupted atomic.Bool
	closing     chan struct{}
	pinging     sync.WaitGroup
}

// connect opens or resumes the session of a client ID. The caller must close the result.
func (b broker) connect(ctx context.Context, dir, id string, expiry time.Duration) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	socket, err := b.dial(ctx, dir)
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: socket, expiry: expiry, silence: timeout, closing: make(chan struct{})}
	c.in = bufio.NewReaderSize(c, 64<<10)
	defer context.AfterFunc(ctx, c.interrupt)()
	interval, err := b.handshake(c, b.request(id, expiry))
	if err != nil {
		_ = socket.Close()
		return nil, err
	}
	c.silence = interval + timeout
	c.pinging.Go(func() { c.ping(interval / 2) })
	return c, nil
}

func (b broker) dial(ctx context.Context, dir string) (socket net.Conn, err error) {
	dial := new(net.Dialer).DialContext
	if b.secure {
		config, err := b.tls.Client(dir)
		if err != nil {
			return nil, err
		}
		dial = (&tls.Dialer{Config: config}).DialContext
	}
	socket, err = dial(ctx, "tcp", b.address)
	if err := b.tls.Outcome(dir, err); err != nil {
		return nil, netconf.Failure(err)
	}
	return socket, nil
}

// request sets no Maximum Packet Size: the broker would drop larger messages in silence.
func (b broker) request(id string, expiry time.Duration) *packets.Connect {
	user := b.url.Get().User // may be nil
	password, hasPassword := user.Password()
	return &packets.Connect{
		ProtocolName: "MQTT", ProtocolVersion: 5, ClientID: id, KeepAlive: uint16(keepAlive / time.Second),
		Username: user.Username(), UsernameFlag: user != nil, Password: []byte(password), PasswordFlag: hasPassword,
		Properties: &packets.Properties{ReceiveMaximum: new(uint16(receiveMaximum)), SessionExpiryInterval: new(uint32(expiry / time.Second))},
	}
}

// handshake returns the keep-alive interval that the broker expects.
func (b broker) handshake(c *conn, request *packets.Connect) (time.Duration, error) {
	if err := c.send(request); err != nil {
		return 0, err
	}
	switch first, err := c.in.Peek(2); {
	case err != nil:
		return 0, connectors.Transient(fmt.Errorf("the broker does not answer: %w", err))
	case first[0] != packets.CONNACK<<4 || first[1] == 2: // the CONNACK of MQTT 3 has two bytes
		return 0, &connectors.SetupError{Problem: "the server does not speak MQTT 5", Fix: "check the scheme and port in `url`, or upgrade the broker"}
	}
	p, err := readPacket(c.in)
	if err != nil {
		return 0, err
	}
	ack := p.control.(*packets.Connack)
	if ack.ReasonCode != packets.ConnackSuccess {
		return 0, b.refusal(ack)
	}
	b.url.Accepted()
	c.resumed = ack.SessionPresent
	if seconds := ack.Properties.SessionExpiryInterval; seconds != nil {
		c.expiry = time.Duration(*seconds) * time.Second
	}
	if seconds := ack.Properties.ServerKeepAlive; seconds != nil && *seconds > 0 {
		return time.Duration(*seconds) * time.Second, nil
	}
	return keepAlive, nil
}

func (b broker) refusal(ack *packets.Connack) error {
	problem := "the broker refuses the connection: " + reason(ack.ReasonCode, ack.Reason())
	switch ack.ReasonCode {
	case packets.ConnackBadUsernameOrPassword, packets.ConnackNotAuthorized, packets.ConnackBanned, packets.ConnackBadAuthenticationMethod:
		return netconf.Refusal(b.url, &connectors.SetupError{Problem: problem, Fix: "check the user and password in `url`"})
	case packets.ConnackUnsupportedProtocolVersion, packets.ConnackInvalidClientID, packets.ConnackServerMoved:
		return &connectors.SetupError{Problem: problem, Fix: "name a broker that takes MQTT 5 clients with IDs that begin with " + idPrefix}
	}
	return connectors.Transient(errors.New(problem))
}

// Read fails after silence, and after interrupt.
func (c *conn) Read(p []byte) (int, error) {
	_ = c.SetReadDeadline(time.Now().Add(c.silence))
	if c.interrupted.Load() {
		return 0, context.Canceled
	}
	return c.Conn.Read(p)
}

// interrupt ends reading, but lets the last acknowledgements be written.
func (c *conn) interrupt() {
	c.interrupted.Store(true)
	_ = c.SetReadDeadline(time.Now())
}

func (c *conn) send(p packets.Packet) error {
	var b bytes.Buffer
	if _, err := p.WriteTo(&b); err != nil {
		return err
	}
	return c.write(b.Bytes())
}

// write sends whole packets in one call, so that those of several goroutines do not mix.
func (c *conn) write(b []byte) error {
	_ = c.SetWriteDeadline(time.Now().Add(timeout))
	if _, err := c.Write(b); err != nil {
		return connectors.Transient(fmt.Errorf("write to the broker: %w", err))
	}
	return nil
}

// appendAck appends the PUBACK of a message.
func appendAck(b []byte, id uint16) []byte {
	return binary.BigEndian.AppendUint16(append(b, packets.PUBACK<<4, 2), id)
}

// ping keeps the connection alive, also while a full intake keeps the source from reading.
func (c *conn) ping(every time.Duration) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			_ = c.send(&packets.Pingreq{}) // the reader notices a broken connection
		case <-c.closing:
			return
		}
	}
}

// close disconnects, and keeps the session. It reads to the end first: closing a socket with unread data
// resets the connection, and the broker would then lose the last acknowledgements.
func (c *conn) close() {
	close(c.closing)
	c.pinging.Wait()
	if c.send(&packets.Disconnect{Properties: &packets.Properties{}}) == nil {
		_ = c.SetReadDeadline(time.Now().Add(closeTimeout))
		_, _ = io.Copy(io.Discard, c.Conn)
	}
	_ = c.Close()
}
