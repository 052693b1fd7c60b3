// Package wiretest is the far end of a Kafka connection, for tests of the packages that serve one.
package wiretest

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

// Client sends exactly the bytes that it is given. Any error ends its test.
type Client struct {
	T testing.TB
	net.Conn
}

// Dial returns a Client that is closed with the test.
func Dial(t testing.TB, addr string) *Client {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	c := &Client{t, nc}
	c.must(err)
	t.Cleanup(func() { _ = nc.Close() })
	_ = nc.SetDeadline(time.Now().Add(testwait.Limit)) // a broken server must not hang the test
	return c
}

// Frame encodes a request, with the client id "wire".
func Frame(req kmsg.Request, correlation int32) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("wire")).AppendRequest(nil, req, correlation)
}

// Send writes b.
func (c *Client) Send(b []byte) {
	c.T.Helper()
	_, err := c.Write(b)
	c.must(err)
}

// Receive reads the frame of one response, and returns the correlation id and what follows it.
func (c *Client) Receive() (correlation int32, rest []byte) {
	c.T.Helper()
	var head [8]byte
	_, err := io.ReadFull(c, head[:])
	c.must(err)
	rest = make([]byte, binary.BigEndian.Uint32(head[:])-4)
	_, err = io.ReadFull(c, rest)
	c.must(err)
	return int32(binary.BigEndian.Uint32(head[4:])), rest
}

// Ask sends a request and decodes the response.
func Ask[R kmsg.Response](c *Client, req kmsg.Request) R {
	c.T.Helper()
	c.Send(Frame(req, 7))
	correlation, rest := c.Receive()
	if correlation != 7 {
		c.T.Fatalf("the response is for request %d", correlation)
	}
	resp := req.ResponseKind()
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() {
		if rest[0] != 0 {
			c.T.Fatalf("the header of a flexible response begins with %x", rest[0])
		}
		rest = rest[1:]
	}
	c.must(resp.ReadFrom(rest))
	return resp.(R)
}

// LogIn authenticates by PLAIN and returns the error code.
func (c *Client) LogIn(user, password string) int16 {
	c.T.Helper()
	if resp := Ask[*kmsg.SASLHandshakeResponse](c, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}); resp.ErrorCode != 0 {
		return resp.ErrorCode
	}
	token := []byte("\x00" + user + "\x00" + password)
	return Ask[*kmsg.SASLAuthenticateResponse](c, &kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: token}).ErrorCode
}

// AwaitClose fails if the server sends something or keeps the connection open.
func (c *Client) AwaitClose() {
	c.T.Helper()
	// After 30 seconds, the server's default frame timeout would close it for another reason.
	_ = c.SetReadDeadline(time.Now().Add(25 * time.Second))
	if n, err := c.Read(make([]byte, 1)); n != 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		c.T.Fatalf("the connection is open: read %d bytes, %v", n, err)
	}
}

func (c *Client) must(err error) {
	c.T.Helper()
	if err != nil {
		c.T.Fatal(err)
	}
}
