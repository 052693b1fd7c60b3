package logpipe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/client"
)

// connect returns the parent of a child that does each job with work.
func connect(t *testing.T, work func(context.Context, *Client)) *Server {
	calls, toParent := io.Pipe()
	replies, toChild := io.Pipe()
	var running sync.WaitGroup
	running.Go(func() {
		Work(replies, toParent, func(ctx context.Context, _ json.RawMessage, c *Client) any {
			work(ctx, c)
			return "done"
		})
	})
	t.Cleanup(func() {
		_ = toChild.Close()
		running.Wait()
	})
	return NewServer(calls, toChild)
}

// talk runs one job, and returns its refusal or how Serve has failed.
func talk(t *testing.T, access Access, work func(context.Context, *Client)) error {
	served, err := connect(t, work).Serve(t.Context(), access, "job", new(string))
	return errors.Join(served.Refusal, err)
}

func TestCanceledJobLeavesThePipeToTheNext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	var first *Client
	s := connect(t, func(ctx context.Context, c *Client) {
		if first == nil {
			first = c
			cancel()
			<-ctx.Done()
			return
		}
		if _, err := first.Schema(ctx, codec.SchemaID{}); err != client.ErrClosed {
			t.Errorf("a call of the last job gives %v", err)
		}
		if _, err := c.Schema(ctx, codec.SchemaID{}); err != nil {
			t.Error(err)
		}
	})
	for _, ctx := range []context.Context{ctx, t.Context()} {
		if _, err := s.Serve(ctx, Access{Registry: registry{}}, "job", new(string)); err != nil {
			t.Error(err)
		}
	}
}

func TestOnlyReadsOfAllowedTopicsPass(t *testing.T) {
	for _, req := range []kmsg.Request{
		&kmsg.ProduceRequest{},
		&kmsg.CreateTopicsRequest{},
		&kmsg.OffsetCommitRequest{},
		&kmsg.MetadataRequest{},
		&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("mine")}}, AllowAutoTopicCreation: true},
		&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("other")}}},
		&kmsg.ListOffsetsRequest{Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "other"}}},
		&kmsg.FetchRequest{Topics: []kmsg.FetchRequestTopic{{Topic: "mine"}, {Topic: "other"}}},
		&kmsg.OffsetForLeaderEpochRequest{Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: "other"}}},
		&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"other/0"}},
		&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "mine"}}},
	} {
		err := talk(t, Access{Topics: []string{"mine"}}, func(ctx context.Context, c *Client) { _, _ = c.Request(ctx, req) })
		if !errors.Is(err, ErrRefused) {
			t.Errorf("%#v: got %v", req, err)
		}
	}
}

type registry struct{ codec.Registry }

func (registry) Schema(_ context.Context, id codec.SchemaID) (*codec.Schema, error) {
	return &codec.Schema{ID: id.Number}, nil
}

func (registry) Version(_ context.Context, subject string, _ int) (*codec.Schema, error) {
	return nil, fmt.Errorf("%s: %w", subject, codec.ErrNoSubject)
}

func (registry) Versions(context.Context, string) ([]*codec.Schema, error) {
	return nil, &codec.SetupError{Problem: "no login", Fix: "log in"}
}

func TestRepliesReachTheirCallers(t *testing.T) {
	err := talk(t, Access{Registry: registry{}}, func(ctx context.Context, c *Client) {
		var callers sync.WaitGroup
		defer callers.Wait()
		for id := range int32(2 * maxCalls) {
			callers.Go(func() {
				if got, err := c.Schema(ctx, codec.SchemaID{Number: id}); err != nil || got.ID != id {
					t.Errorf("schema %d: got %v, %v", id, got, err)
				}
			})
		}
		if _, err := c.Version(ctx, "s", codec.Latest); !errors.Is(err, codec.ErrNoSubject) || codec.Halts(err) {
			t.Errorf("got %v", err)
		}
		if _, err := c.Versions(ctx, "s"); !codec.Halts(err) {
			t.Errorf("got %v", err)
		}
	})
	if err != nil {
		t.Error(err)
	}
}
