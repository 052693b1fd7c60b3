package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
)

// errMayNotImport guards imports, which can write markers and any producer's batches, as only nodes otherwise do.
var errMayNotImport error = meta.Errorf(kerr.ClusterAuthorizationFailed, "an import needs CLUSTER_ACTION on the cluster")

// importOf returns nil for an ordinary producer's partition, without allocating.
func importOf(p *kmsg.ProduceRequestTopicPartition) (*clusterapi.ImportRequest, error) {
	if p.UnknownTags.Len() == 0 {
		return nil, nil
	}
	return clusterapi.Get[clusterapi.ImportRequest](&p.UnknownTags)
}

// startImport starts the append of another cluster's batches. It refuses all other writes to a topic that is
// being imported, and an import into any other topic.
func (w *batchWrite) startImport(ctx context.Context, c *call, req *clusterapi.ImportRequest) (*replica.Pending, error) {
	switch {
	case req == nil:
		return nil, meta.Errorf(kerr.PolicyViolation, `topic %q is being imported: it takes records after "millrace cluster import --cut-over"`, w.topic.Name)
	case !c.allowedOnCluster(acl.ClusterAction):
		return nil, errMayNotImport
	case !w.topic.Importing():
		return nil, meta.Errorf(kerr.PolicyViolation, "topic %q is not being imported", w.topic.Name)
	}
	var all record.Header
	for rest := w.req.Records; len(rest) > 0; {
		h, err := record.ParseHeader(rest)
		if err != nil || h.Size() > len(rest) {
			return nil, meta.Errorf(kerr.InvalidRecord, "an import takes whole batches of format 2")
		}
		if h.ProducerID >= 0 && h.ProducerID&clusterapi.ImportedProducer == 0 {
			return nil, meta.Errorf(kerr.InvalidRecord, "the imported batch at offset %d has producer id %d, which lacks bit 62", h.BaseOffset, h.ProducerID)
		}
		all.Count += h.Count
		rest = rest[h.Size():]
	}
	pending, err := w.leader.Start(ctx, w.req.Records, replica.AppendOptions{Origin: replica.FromImport, Acks: replica.AcksAll, LeaderEpoch: noEpoch, End: req.End})
	if err != nil {
		return nil, err
	}
	c.countProduced(w.topic, all, len(w.req.Records))
	return pending, nil
}

// deniedConfig reports whether a topic config begins or ends an import, and the caller may not do that.
func (c *call) deniedConfig(key string) bool {
	return key == clusterapi.ImportSourceKey && !c.allowedOnCluster(acl.ClusterAction)
}

// hides reports whether a topic is returning, and the caller is not its import. A consumer that saw the topic before it
// has all records and its group's offsets would start over.
func (c *call) hides(t *meta.Topic) bool {
	return t != nil && t.Importing() && c.Caller.ClientID != clusterapi.ImportClient && c.image().Returning(t)
}
