package logpipe

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/log/client"
)

var errReadOnly = errors.New("a query cannot register a schema")

// Client is the child's end of the pipe. It is safe for concurrent use.
type Client struct {
	in      *bufio.Reader
	lastID  atomic.Int64
	waiting sync.Map // of chan reply, by ID

	sending sync.Mutex
	out     *json.Encoder
}

// Open decodes the job. Calls get their replies once Receive runs.
func Open(in io.Reader, out io.Writer, job any) (*Client, error) {
	c := &Client{in: bufio.NewReader(in), out: json.NewEncoder(out)}
	return c, c.readLine(job)
}

// Receive hands replies to their callers, until the parent closes the pipe or dies.
func (c *Client) Receive() {
	for {
		var r reply
		if c.readLine(&r) != nil {
			return
		}
		r.response = make([]byte, r.Size)
		if _, err := io.ReadFull(c.in, r.response); err != nil {
			return
		}
		if caller, ok := c.waiting.LoadAndDelete(r.ID); ok {
			caller.(chan reply) <- r
		}
	}
}

// Finish sends the outcome. The parent reads nothing after it.
func (c *Client) Finish(outcome any) error {
	text, err := json.Marshal(outcome)
	if err != nil {
		return err
	}
	return c.send(call{Outcome: text})
}

// Request implements client.Cluster.
func (c *Client) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return broker{c, nil}.Request(ctx, req)
}

// Broker implements client.Cluster.
func (c *Client) Broker(id int32) kmsg.Requestor { return broker{c, &id} }

// Schema implements codec.Registry.
func (c *Client) Schema(ctx context.Context, id codec.SchemaID) (*codec.Schema, error) {
	return onlySchema(c.call(ctx, call{Schema: &id}))
}

// Version implements codec.Registry.
func (c *Client) Version(ctx context.Context, subject string, version int) (*codec.Schema, error) {
	return onlySchema(c.call(ctx, call{Subject: subject, Version: &version}))
}

// Versions implements codec.Registry.
func (c *Client) Versions(ctx context.Context, subject string) ([]*codec.Schema, error) {
	r, err := c.call(ctx, call{Subject: subject})
	return r.Schemas, err
}

// Register implements codec.Registry, and always fails.
func (*Client) Register(context.Context, string, string, string) (*codec.Schema, error) {
	return nil, errReadOnly
}

// Compatible implements codec.Registry, and always fails.
func (*Client) Compatible(context.Context, string, string, string) error { return errReadOnly }

func (c *Client) call(ctx context.Context, message call) (reply, error) {
	message.ID = c.lastID.Add(1)
	replied := make(chan reply, 1)
	c.waiting.Store(message.ID, replied)
	defer c.waiting.Delete(message.ID)
	if err := c.send(message); err != nil {
		return reply{}, err
	}
	select {
	case r := <-replied:
		if r.Failure != nil {
			return reply{}, r.Failure
		}
		return r, nil
	case <-ctx.Done():
		return reply{}, ctx.Err()
	}
}

func (c *Client) send(message call) error {
	c.sending.Lock()
	defer c.sending.Unlock()
	return c.out.Encode(message)
}

func (c *Client) readLine(v any) error {
	line, err := c.in.ReadBytes('\n')
	if err != nil {
		return err
	}
	return json.Unmarshal(line, v)
}

func onlySchema(r reply, err error) (*codec.Schema, error) {
	if err != nil {
		return nil, err
	}
	return r.Schemas[0], nil
}

type broker struct {
	client *Client
	id     *int32
}

func (b broker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	text, err := json.Marshal(req)
	if err != nil {
		return nil, err
	}
	r, err := b.client.call(ctx, call{Request: text, Key: req.Key(), Broker: b.id})
	if err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	resp.SetVersion(r.Version)
	return resp, resp.ReadFrom(r.response)
}

var (
	_ client.Cluster = (*Client)(nil)
	_ codec.Registry = (*Client)(nil)
)
