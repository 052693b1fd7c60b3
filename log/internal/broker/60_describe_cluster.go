package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/meta"
)

// DescribeCluster (key 60) lists the brokers (KIP-700).
func init() {
	register(spec{
		key:       60,
		levels:    []levelRange{{level: 1, min: 0, max: 2}},
		readsTags: true,
		changes: []change{
			{0, "brokers, controller, cluster id; flexible"},
			{1, "brokers or controllers"},
			{2, "fenced brokers"},
		},
		deviations: []string{"Controllers are not listed apart: every node is both, and the endpoint type for controllers is refused.",
			"Tagged field 10000 asks for the status that `millrace cluster info` shows, which needs DESCRIBE on the cluster."},
	}, describeCluster)
}

// Kinds of endpoints.
const (
	endpointBrokers     = 1
	endpointControllers = 2
)

func describeCluster(ctx context.Context, c *call, req *kmsg.DescribeClusterRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
	im := c.image()
	resp.ClusterID = im.ClusterID().String()
	brokers := rosterOf(c, im)
	resp.ControllerID = brokers.controller(c.opts.NodeID)
	resp.EndpointType = endpointBrokers
	resp.ClusterAuthorizedOperations = noOperations
	resp.Brokers = []kmsg.DescribeClusterResponseBroker{}
	if req.Version >= 1 && req.EndpointType != endpointBrokers {
		resp.ErrorCode, resp.ErrorMessage = kerr.UnsupportedEndpointType.Code, new("unknown endpoint type")
		if req.EndpointType == endpointControllers {
			resp.ErrorCode, resp.ErrorMessage = kerr.MismatchedEndpointType.Code, new("this is a broker; controllers have no listeners of their own")
		}
		return resp, nil
	}
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = c.clusterOperations()
	}
	if req.Version >= 2 && req.IncludeFencedBrokers {
		brokers = listBrokers(c, im, func(*meta.Broker) bool { return true })
	}
	for _, b := range brokers {
		db := kmsg.NewDescribeClusterResponseBroker()
		db.NodeID = b.NodeID
		db.Host = b.Host
		db.Port = b.Port
		db.Rack = b.Rack
		db.IsFenced = im.Broker(b.NodeID).Fenced
		resp.Brokers = append(resp.Brokers, db)
	}
	resp.ErrorCode, resp.ErrorMessage = errorCode(addStatus(ctx, c, req, resp))
	return resp, nil
}
