package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clusterapi"
	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
)

// UnregisterBroker (key 64) removes a node from the cluster (KIP-631).
func init() {
	register(spec{
		key:       64,
		levels:    []levelRange{{level: meta.ClusterLevel, min: 0, max: 0}},
		readsTags: true,
		changes:   []change{{0, "the id of a broker; flexible"}},
		deviations: []string{"The removal is final, and the node's replicas are rebuilt on other nodes. " +
			"A node that is up, or has the last complete replica of a partition, is refused with INVALID_REQUEST.",
			"Tagged field 10000 has the options of `millrace cluster retire`, which can also remove a node that is up."},
	}, unregisterBroker)
}

func unregisterBroker(ctx context.Context, c *call, req *kmsg.UnregisterBrokerRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.UnregisterBrokerResponse)
	if !c.allowedOnCluster(acl.Alter) {
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return resp, nil
	}
	how, err := tagged[clusterapi.RetireRequest](&req.UnknownTags)
	if how == nil {
		how = &clusterapi.RetireRequest{Dead: true}
	}
	if err == nil {
		_, err = host.Ask[any](ctx, c.opts.Meta, meta.RetireNode{
			NodeID: req.BrokerID, Dead: how.Dead, AcceptLoss: how.AcceptLoss, Cancel: how.Cancel, ValidateOnly: how.ValidateOnly,
		})
	}
	resp.ErrorCode, resp.ErrorMessage = errorCode(err)
	return resp, nil
}
