package logrange

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log"
)

func TestEndOffset(t *testing.T) {
	must := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	ctx, tp := t.Context(), client.TopicPartition{Topic: "t"}
	node, err := log.Open(ctx, log.Options{DataDir: "log", FS: vfstest.NewMem(), Logger: slog.New(slog.DiscardHandler)})
	must(err)
	defer node.Close(context.Background())
	c := client.New(node.Session(log.SessionOptions{}), client.Options{})
	must(c.EnsureTopics(ctx, client.TopicSpec{Name: tp.Topic, Partitions: 1}))
	p := c.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for range 5 {
		must(p.Append(tp.Topic, 0, 1, nil, []byte("x")))
	}
	must(p.Flush(ctx))

	errStop := errors.New("stop")
	for name, test := range map[string]struct {
		end      End
		from, to int64
		want     []int64
		err      error // returned by AfterFetch
	}{
		"stop at the end": {StopAtEnd, 1, 3, []int64{1, 2}, nil},
		"pass the end":    {MayPassEnd, 1, 3, []int64{1, 2, 3, 4}, nil},
		"an empty range":  {MayPassEnd, 3, 3, nil, nil},
		"ignore the end":  {IgnoreEnd, 3, 0, []int64{3, 4}, errStop},
	} {
		var got []int64
		reader := Reader{Client: c, End: test.end, AfterFetch: func(int64) error { return test.err }}
		err := reader.ReadPartition(ctx, tp, test.from, test.to, func(r *client.Records) error {
			got = append(got, r.Offset)
			return nil
		})
		if err != test.err || !slices.Equal(got, test.want) {
			t.Errorf("%s: got %v and %v, want %v and %v", name, got, err, test.want, test.err)
		}
	}
}
