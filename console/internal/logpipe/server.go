package logpipe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/log/client"
)

const (
	// maxCalls bounds the calls in progress. A fetcher has one for each broker.
	maxCalls = 64
	// maxCallBytes has room for a fetch of 20,000 partitions.
	maxCallBytes = 8 << 20
)

// ErrRefused means that the child has asked for something other than reading its topics.
var ErrRefused = errors.New("a query is not allowed to")

// Server is the parent's end of the pipe.
type Server struct {
	Cluster  client.Cluster
	Registry codec.Registry // may be nil
	// Topics, if not nil, are the only ones that the child can read.
	Topics []string
	// Cached, if not nil, answers requests in place of Cluster. It returns nil for those that it cannot answer.
	Cached func(context.Context, kmsg.Request) kmsg.Response
	// Reads, if not nil, records the child's calls.
	Reads *Reads

	sending sync.Mutex // is held while a reply is written
	buffer  []byte
}

// Serve sends the job, answers calls, and decodes the outcome. It closes out before it returns.
// A refused call ends it, since the child would take an error for an outage and retry.
func (s *Server) Serve(ctx context.Context, in io.Reader, out io.WriteCloser, job, outcome any) error {
	ctx, cancel := context.WithCancel(ctx)
	var answering sync.WaitGroup
	defer answering.Wait()
	defer out.Close()
	defer cancel()
	if err := json.NewEncoder(out).Encode(job); err != nil {
		return err
	}
	limited := &io.LimitedReader{R: in}
	calls, inProgress := json.NewDecoder(limited), make(chan struct{}, maxCalls)
	for {
		var c call
		limited.N = maxCallBytes
		if err := calls.Decode(&c); err != nil {
			return err
		}
		if c.Outcome != nil {
			return json.Unmarshal(c.Outcome, outcome)
		}
		req, err := s.request(c)
		if err != nil {
			return err
		}
		inProgress <- struct{}{}
		answering.Go(func() {
			s.answer(ctx, c, req, out)
			<-inProgress
		})
	}
}

// request decodes and checks a call's request. It returns nil for a call to the registry.
func (s *Server) request(c call) (kmsg.Request, error) {
	if c.Request == nil {
		return nil, nil
	}
	req := kmsg.RequestForKey(c.Key)
	if err := json.Unmarshal(c.Request, req); err != nil {
		return nil, err
	}
	if listing, ok := req.(*kmsg.MetadataRequest); ok && listing.Topics == nil && s.Topics == nil {
		return req, nil // the log lists only what the visitor may describe; a query finds the types of a copied table by it
	}
	topics, ok := topicsRead(req)
	if !ok {
		return nil, fmt.Errorf("%w send this %s request", ErrRefused, kmsg.NameForKey(c.Key))
	}
	for _, topic := range topics {
		if s.Topics != nil && !slices.Contains(s.Topics, topic) {
			return nil, fmt.Errorf("%w read topic %.250s with this token", ErrRefused, topic)
		}
		s.Reads.addTopic(topic)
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
func (s *Server) answer(ctx context.Context, c call, req kmsg.Request, out io.Writer) {
	var to kmsg.Requestor = s.Cluster
	if c.Broker != nil {
		to = s.Cluster.Broker(*c.Broker)
	}
	r := reply{ID: c.ID}
	var resp kmsg.Response
	var err error
	if req != nil && s.Cached != nil {
		resp = s.Cached(ctx, req)
	}
	switch {
	case req == nil:
		r.Schemas, err = lookUp(ctx, s.Registry, c)
		s.Reads.addLookup(lookup{c, r.Schemas, err})
	case resp == nil:
		if resp, err = to.Request(ctx, req); err == nil {
			defer recycle(to, resp)
		}
	}
	s.sending.Lock()
	defer s.sending.Unlock()
	if err != nil {
		r.Failure = newFailure(err)
	} else if resp != nil {
		s.buffer = resp.AppendTo(s.buffer[:0])
		r.Version, r.Size = resp.GetVersion(), len(s.buffer)
	}
	if json.NewEncoder(out).Encode(r) == nil && r.Size > 0 {
		_, _ = out.Write(s.buffer) // Serve notices that the child has ended
	}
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
