package logpipe

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors/codec"
)

// talk runs child against s, and returns how Serve has ended.
func talk(t *testing.T, s *Server, child func(context.Context, *Client)) error {
	calls, toParent := io.Pipe()
	replies, toChild := io.Pipe()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer calls.Close()
	defer cancel()
	running.Go(func() {
		c, err := Open(replies, toParent, new(string))
		if err != nil {
			t.Error(err)
		}
		running.Go(c.Receive)
		child(ctx, c)
		_ = c.Finish("done")
	})
	return s.Serve(ctx, calls, toChild, "job", new(string))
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
		&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "mine"}}},
	} {
		err := talk(t, &Server{Topics: []string{"mine"}}, func(ctx context.Context, c *Client) { _, _ = c.Request(ctx, req) })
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
	err := talk(t, &Server{Registry: registry{}}, func(ctx context.Context, c *Client) {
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
