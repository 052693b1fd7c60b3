package txn

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/log/internal/coord"
)

// Handle serves InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn, EndTxn,
// DescribeTransactions and ListTransactions. An error means that ctx has ended;
// everything else is an error code in the response.
func (c *Coordinator) Handle(ctx context.Context, meta coord.Meta, req kmsg.Request) (kmsg.Response, error) {
	switch req := req.(type) {
	case *kmsg.InitProducerIDRequest:
		return c.initProducerID(ctx, meta, req)
	case *kmsg.EndTxnRequest:
		return c.endTxn(ctx, meta, req)
	case *kmsg.AddPartitionsToTxnRequest:
		return c.addPartitions(ctx, req)
	case *kmsg.AddOffsetsToTxnRequest:
		return c.addOffsets(ctx, req)
	case *kmsg.DescribeTransactionsRequest:
		return c.describe(ctx, meta, req)
	case *kmsg.ListTransactionsRequest:
		return c.list(ctx, meta, req)
	}
	return nil, fmt.Errorf("transaction coordinator does not serve %T", req)
}

func (c *Coordinator) initProducerID(ctx context.Context, meta coord.Meta, req *kmsg.InitProducerIDRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	if req.TransactionalID != nil {
		r, err := c.request(ctx, *req.TransactionalID, meta, req)
		if err == nil {
			return r, nil
		}
		resp.ProducerID, resp.ProducerEpoch = none, none
		return resp, setErrorCode(err, &resp.ErrorCode)
	}
	if (req.ProducerID == none) != (req.ProducerEpoch == none) {
		resp.ProducerID = none
		resp.ProducerEpoch = none
		resp.ErrorCode = kerr.InvalidRequest.Code
		return resp, nil
	}
	id, _, err := c.ids.take(ctx, 1)
	switch {
	case err == nil:
		resp.ProducerID, resp.ProducerEpoch = id, 0
	case ctx.Err() != nil:
		return nil, ctx.Err()
	default:
		c.opts.Logger.Warn("cannot allocate producer IDs", "error", err)
		resp.ProducerID, resp.ProducerEpoch = none, none
		resp.ErrorCode = kerr.CoordinatorLoadInProgress.Code
	}
	return resp, nil
}

// setErrorCode stores the Kafka code for a Host.Call error. It returns context errors.
func setErrorCode(err error, code *int16) error {
	k := coord.KafkaError(err)
	if k == nil {
		return err
	}
	*code = k.Code
	return nil
}

func (c *Coordinator) endTxn(ctx context.Context, meta coord.Meta, req *kmsg.EndTxnRequest) (kmsg.Response, error) {
	r, err := c.request(ctx, req.TransactionalID, meta, req)
	if err == nil {
		return r, nil
	}
	resp := req.ResponseKind().(*kmsg.EndTxnResponse)
	resp.ProducerID, resp.ProducerEpoch = none, none
	return resp, setErrorCode(err, &resp.ErrorCode)
}

// AddOffsetsToTxn, versions 0-4: adds a group's offsets partition. 2: PRODUCER_FENCED.
func (c *Coordinator) addOffsets(ctx context.Context, req *kmsg.AddOffsetsToTxnRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.AddOffsetsToTxnResponse)
	p := TopicPartition{topicname.ConsumerOffsets, coord.PartitionFor(req.Group, c.opts.OffsetsPartitions)}
	result, err := c.Add(ctx, Add{TransactionalID: req.TransactionalID, ProducerID: req.ProducerID,
		ProducerEpoch: req.ProducerEpoch, Partitions: []TopicPartition{p}, Version: 1})
	if err != nil {
		return nil, err
	}
	resp.ErrorCode = result.Codes[0]
	return resp, nil
}

// describe queries each ID's core, in request order.
func (c *Coordinator) describe(ctx context.Context, meta coord.Meta, req *kmsg.DescribeTransactionsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	resp.TransactionStates = []kmsg.DescribeTransactionsResponseTransactionState{}
	for _, id := range req.TransactionalIDs {
		one := kmsg.NewPtrDescribeTransactionsRequest()
		one.Version, one.TransactionalIDs = req.Version, []string{id}
		r, err := c.request(ctx, id, meta, one)
		if err == nil {
			resp.TransactionStates = append(resp.TransactionStates, r.(*kmsg.DescribeTransactionsResponse).TransactionStates...)
			continue
		}
		d := kmsg.NewDescribeTransactionsResponseTransactionState()
		d.TransactionalID, d.Topics = id, []kmsg.DescribeTransactionsResponseTransactionStateTopic{}
		if err := setErrorCode(err, &d.ErrorCode); err != nil {
			return nil, err
		}
		resp.TransactionStates = append(resp.TransactionStates, d)
	}
	return resp, nil
}

// list queries every core. It fails if any is loading: a partial list would look complete.
func (c *Coordinator) list(ctx context.Context, meta coord.Meta, req *kmsg.ListTransactionsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.ListTransactionsResponse)
	resp.TransactionStates = []kmsg.ListTransactionsResponseTransactionState{}
	resp.UnknownStateFilters = []string{}
	for _, p := range c.host.Partitions() {
		r, err := c.host.Request(ctx, p, meta, req, nil)
		if err != nil {
			resp.TransactionStates = resp.TransactionStates[:0]
			return resp, setErrorCode(err, &resp.ErrorCode)
		}
		part := r.(*kmsg.ListTransactionsResponse)
		if part.ErrorCode != 0 {
			return part, nil
		}
		resp.UnknownStateFilters = part.UnknownStateFilters
		resp.TransactionStates = append(resp.TransactionStates, part.TransactionStates...)
	}
	slices.SortFunc(resp.TransactionStates, func(a, b kmsg.ListTransactionsResponseTransactionState) int {
		return cmp.Compare(a.TransactionalID, b.TransactionalID)
	})
	return resp, nil
}
