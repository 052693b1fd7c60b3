package producertest

import (
	"context"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
)

// compressed looks at what the producer sends, since Kafka would compress the batches itself.
func compressed(t *trial, name string, want record.Codec) {
	t.configs["compression.type"] = name
	t.createTopic()
	sent := &codecTap{Cluster: t.conn.Cluster()}
	t.producer = t.newProducer(sent)
	t.append()
	t.commit()
	if got := sent.codecs.Load(); got != 1<<want {
		t.Errorf("sent the set of codecs %05b, want only %v", got, want)
	}
}

// codecTap is a Cluster that notes the codecs of produced batches.
type codecTap struct {
	client.Cluster
	codecs atomic.Int32 // a bit for each
}

func (c *codecTap) Broker(id int32) kmsg.Requestor { return tappedBroker{c, c.Cluster.Broker(id)} }

type tappedBroker struct {
	tap *codecTap
	to  kmsg.Requestor
}

func (b tappedBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	h, err := record.ParseHeader(req.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records)
	if err != nil {
		return nil, err
	}
	b.tap.codecs.Or(1 << h.Codec())
	return b.to.Request(ctx, req)
}
