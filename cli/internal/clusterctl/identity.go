package clusterctl

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// identifyTimeout bounds the question to a seed. It is short because a cluster is often asked
// about while one of its machines is silent.
const identifyTimeout = 2 * time.Second

// CheckOneCluster returns an error if the seeds that answer have different cluster ids.
func (c *Client) CheckOneCluster(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	seeds := c.brokers[:len(c.brokers)-1]
	if len(seeds) < 2 {
		return nil
	}
	answers := make([]*kmsg.MetadataResponse, len(seeds))
	var asking sync.WaitGroup
	for i, seed := range seeds {
		asking.Go(func() {
			req := kmsg.NewPtrMetadataRequest()
			req.Topics = []kmsg.MetadataRequestTopic{} // nil means all
			answers[i], _ = req.RequestWith(ctx, seed) // the status reports a node that is down
		})
	}
	asking.Wait()
	var ids, clusters []string
	for _, m := range answers {
		if m != nil && m.ClusterID != nil && !slices.Contains(ids, *m.ClusterID) {
			ids, clusters = append(ids, *m.ClusterID), append(clusters, describeBrokers(m))
		}
	}
	if len(ids) < 2 {
		return nil
	}
	return fmt.Errorf("the brokers belong to %d different clusters, %s: if a node has lost its disk, stop it and join again with an empty data directory",
		len(ids), strings.Join(clusters, " and "))
}

// describeBrokers returns a cluster's id and the addresses of its brokers.
func describeBrokers(m *kmsg.MetadataResponse) string {
	var addresses []string
	for _, b := range m.Brokers {
		addresses = append(addresses, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))))
	}
	return fmt.Sprintf("%s (%s)", *m.ClusterID, strings.Join(addresses, ", "))
}
