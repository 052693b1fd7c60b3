package logpipe

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/topicname"
)

const (
	// maxCalls bounds the calls in progress. A fetcher has one for each broker.
	maxCalls = 64
	// maxCallBytes has room for a fetch of 20,000 partitions.
	maxCallBytes = 8 << 20
)

// ErrRefused means that the child has asked for something other than reading its topics.
var ErrRefused = errors.New("a query is not allowed to")

// Access is what one job can read.
type Access struct {
	Cluster  client.Cluster
	Registry codec.Registry // may be nil
	// Topics, if not nil, are the only ones that it can read.
	Topics []string
	// Transactions describes those of pipelines, by which a query finds a commit. Its visitor needs no right to that.
	Transactions client.Cluster
	// Advice points to the value into which Serve decodes what the job passes to Client.Advise.
	Advice any
}

// Server is the parent's end of the pipe.
type Server struct {
	in    io.LimitedReader
	calls *json.Decoder

	sending sync.Mutex // is held while a reply is written
	out     io.Writer
	buffer  bytes.Buffer
	encoded []byte
}

// Served describes the calls of a job.
type Served struct {
	Topics []string // that they have named
	// Refusal is an ErrRefused if one was not allowed. The job was then canceled, since it would take an error for an outage and retry.
	Refusal error
}

// NewServer returns the end of a pipe to a child that calls Work.
func NewServer(in io.Reader, out io.Writer) *Server {
	s := &Server{in: io.LimitedReader{R: in}, out: out}
	s.calls = json.NewDecoder(&s.in)
	return s
}

// Serve sends a job, answers its calls, and decodes its outcome. If ctx ends, it cancels the job and still waits for that.
// After an error the pipe is of no more use.
func (s *Server) Serve(ctx context.Context, access Access, job, outcome any) (served Served, err error) {
	text, err := json.Marshal(job)
	if err == nil {
		err = s.send(reply{Job: text}, nil)
	}
	if err != nil {
		return served, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var answering sync.WaitGroup
	defer answering.Wait()
	defer cancel()
	answering.Add(1)
	stop := context.AfterFunc(ctx, func() {
		defer answering.Done()
		_ = s.send(reply{Cancel: true}, nil) // the next read notices that the child has ended
	})
	defer func() {
		if stop() {
			answering.Done()
		}
	}()
	inProgress := make(chan struct{}, maxCalls)
	for {
		var c call
		s.in.N = maxCallBytes
		if err := s.calls.Decode(&c); err != nil {
			return served, err
		}
		if c.Outcome != nil {
			return served, json.Unmarshal(c.Outcome, outcome)
		}
		if c.Advice != nil {
			_ = json.Unmarshal(c.Advice, access.Advice) // a message can do without it
			continue
		}
		req, err := access.request(c, &served)
		if err != nil {
			served.Refusal = cmp.Or(served.Refusal, err)
			cancel()
			continue
		}
		inProgress <- struct{}{}
		answering.Go(func() {
			s.answer(ctx, access, c, req)
			<-inProgress
		})
	}
}

// request decodes and checks a call's request. It returns nil for a call to the registry.
func (a Access) request(c call, served *Served) (kmsg.Request, error) {
	if c.Request == nil {
		return nil, nil
	}
	req := kmsg.RequestForKey(c.Key)
	if err := json.Unmarshal(c.Request, req); err != nil {
		return nil, fmt.Errorf("%w send an invalid request: %w", ErrRefused, err)
	}
	if listing, ok := req.(*kmsg.MetadataRequest); ok && listing.Topics == nil && a.Topics == nil {
		return req, nil // the log lists only what the visitor may describe; a query finds the types of a copied table by it
	}
	topics, ok := topicsRead(req)
	if !ok {
		return nil, fmt.Errorf("%w send this %s request", ErrRefused, kmsg.NameForKey(c.Key))
	}
	for _, topic := range topics {
		if a.Topics != nil && !slices.Contains(a.Topics, topic) {
			return nil, fmt.Errorf("%w read topic %.250s with this token", ErrRefused, topic)
		}
		if !slices.Contains(served.Topics, topic) {
			served.Topics = append(served.Topics, topic)
		}
	}
	return req, nil
}

// topicsRead returns the topics that a request names, and whether reading them is all that it does.
func topicsRead(req kmsg.Request) (topics []string, ok bool) {
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		for _, t := range req.Topics {
			if t.Topic == nil {
				return nil, false
			}
			topics = append(topics, *t.Topic)
		}
		return topics, req.Topics != nil && !req.AllowAutoTopicCreation
	case *kmsg.ListOffsetsRequest:
		for _, t := range req.Topics {
			topics = append(topics, t.Topic)
		}
	case *kmsg.FetchRequest:
		for _, t := range req.Topics {
			topics = append(topics, t.Topic)
		}
	case *kmsg.OffsetForLeaderEpochRequest:
		for _, t := range req.Topics {
			topics = append(topics, t.Topic)
		}
	case *kmsg.DescribeTransactionsRequest:
		for _, id := range req.TransactionalIDs {
			pipeline, _, _ := strings.Cut(id, "/")
			topics = append(topics, pipeline+topicname.StatusSuffix)
		}
	case *kmsg.DescribeConfigsRequest:
		for _, r := range req.Resources {
			if r.ResourceType != kmsg.ConfigResourceTypeTopic {
				return nil, false
			}
			topics = append(topics, r.ResourceName)
		}
	default:
		return nil, false
	}
	return topics, true
}

// answer carries out a call, and writes its reply.
func (s *Server) answer(ctx context.Context, access Access, c call, req kmsg.Request) {
	var to kmsg.Requestor = access.Cluster
	switch {
	case c.Key == kmsg.DescribeTransactions.Int16():
		to = access.Transactions
	case c.Broker != nil:
		to = access.Cluster.Broker(*c.Broker)
	}
	r := reply{ID: c.ID}
	var resp kmsg.Response
	var err error
	if req == nil {
		r.Schemas, err = lookUp(ctx, access.Registry, c)
	} else if resp, err = to.Request(ctx, req); err == nil {
		defer recycle(to, resp)
	}
	if err != nil {
		r.Failure, resp = newFailure(err), nil
	}
	_ = s.send(r, resp) // Serve notices that the child has ended
}

// send writes a message, and a response unless that is nil. One write wakes the child once.
func (s *Server) send(r reply, resp kmsg.Response) error {
	s.sending.Lock()
	defer s.sending.Unlock()
	s.encoded = s.encoded[:0]
	if resp != nil {
		s.encoded = resp.AppendTo(s.encoded)
		r.Version, r.Size = resp.GetVersion(), len(s.encoded)
	}
	s.buffer.Reset()
	if err := json.NewEncoder(&s.buffer).Encode(r); err != nil {
		return err
	}
	s.buffer.Write(s.encoded)
	_, err := s.buffer.WriteTo(s.out)
	return err
}

func lookUp(ctx context.Context, registry codec.Registry, c call) ([]*codec.Schema, error) {
	switch {
	case registry == nil:
		return nil, &codec.SetupError{Problem: "this console has no schema registry", Fix: "start it with --registry URL"}
	case c.Schema != nil:
		schema, err := registry.Schema(ctx, *c.Schema)
		return []*codec.Schema{schema}, err
	case c.Version != nil:
		schema, err := registry.Version(ctx, c.Subject, *c.Version)
		return []*codec.Schema{schema}, err
	}
	return registry.Versions(ctx, c.Subject)
}

// recycle returns fetched records to the pool of the node in this process, so that a scan makes no garbage there.
func recycle(broker kmsg.Requestor, resp kmsg.Response) {
	pool, local := broker.(interface{ Recycle(records []byte) })
	fetched, ok := resp.(*kmsg.FetchResponse)
	if !local || !ok {
		return
	}
	for _, t := range fetched.Topics {
		for _, p := range t.Partitions {
			if len(p.RecordBatches) > 0 {
				pool.Recycle(p.RecordBatches)
			}
		}
	}
}
