package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/log/internal/acl"
)

// EndTxn (key 26) commits or aborts a transaction.
func init() {
	register(spec{
		key:    26,
		levels: []levelRange{{level: 1, min: 0, max: 5}},
		changes: []change{
			{0, "commit or abort"},
			{1, "throttle time"},
			{2, "PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH"},
			{3, "flexible"},
			{4, "clients that know TRANSACTION_ABORTABLE (KIP-890)"},
			{5, "transaction version 2: the epoch is raised and given back (KIP-890)"},
		},
		deviations: []string{
			"An empty transaction can be committed from version 5 on; in earlier versions a producer that has not ended any yet can commit or abort one. Nothing can be lost; Kafka answers INVALID_TXN_STATE.",
			"A delayed marker never ends the producer's next transaction; Kafka ensures that only from version 5 on. As in Kafka, a client's own delayed EndTxn can before version 5 (KAFKA-17754).",
		},
	}, endTxn)
}

func endTxn(ctx context.Context, c *call, req *kmsg.EndTxnRequest) (kmsg.Response, error) {
	if !c.allowed(acl.Write, acl.TransactionalID, req.TransactionalID) {
		resp := req.ResponseKind().(*kmsg.EndTxnResponse)
		resp.ProducerID = -1
		resp.ProducerEpoch = -1
		resp.ErrorCode = kerr.TransactionalIDAuthorizationFailed.Code
		return resp, nil
	}
	return c.transactions(ctx, req)
}
