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
	"github.com/millrace/millrace/internal/kafka/client"
)

var errReadOnly = errors.New("a query cannot register a schema")

// A Worker does a job, and returns its outcome. It can use c until it returns.
type Worker func(ctx context.Context, job json.RawMessage, c *Client) (outcome any)

// childEnd is the child's end of the pipe.
type childEnd struct {
	in      *bufio.Reader
	lastID  atomic.Int64
	waiting sync.Map // of chan reply, by ID

	sending sync.Mutex
	out     *json.Encoder
}

// Client makes the calls of one job. It is safe for concurrent use.
type Client struct {
	*childEnd
	finished bool // guarded by sending; later calls would have the next job's rights
}

// Work does the parent's jobs, until that closes the pipe or dies. It does not wait for the last one.
func Work(in io.Reader, out io.Writer, work Worker) {
	end := &childEnd{in: bufio.NewReader(in), out: json.NewEncoder(out)}
	cancel := func() {}
	defer func() { cancel() }()
	for {
		r, err := end.receive()
		switch {
		case err != nil:
			return
		case r.Job != nil:
			cancel()
			cancel = end.start(r.Job, work)
		case r.Cancel:
			cancel()
		default:
			if caller, ok := end.waiting.LoadAndDelete(r.ID); ok {
				caller.(chan reply) <- r
			}
		}
	}
}

func (e *childEnd) receive() (r reply, err error) {
	line, err := e.in.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &r)
	}
	if err != nil {
		return r, err
	}
	r.response = make([]byte, r.Size)
	_, err = io.ReadFull(e.in, r.response)
	return r, err
}

func (e *childEnd) start(job json.RawMessage, work Worker) context.CancelFunc {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		c := &Client{childEnd: e}
		outcome, err := json.Marshal(work(ctx, job, c))
		if err != nil {
			panic("logpipe: an outcome has no JSON: " + err.Error())
		}
		_ = c.send(call{Outcome: outcome}) // fails only if the parent has died
	}()
	return cancel
}

// Advise leaves a value with the parent, which keeps it even if the job is killed or canceled; see Access.Advice.
func (c *Client) Advise(advice any) {
	if text, err := json.Marshal(advice); err == nil {
		_ = c.send(call{Advice: text}) // fails only if the job is over
	}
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
	if c.finished {
		return client.ErrClosed
	}
	c.finished = message.Outcome != nil
	return c.out.Encode(message)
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
