package peer

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// methodDialBack asks a member to greet the caller at the address in the request.
const methodDialBack = "dial-back"

// CheckAddress asks the other members to connect to this node's address. It returns an error
// if some have tried and none has succeeded. Members that do not answer prove nothing.
func (n *Network) CheckAddress(ctx context.Context) (err error) {
	if !isClosed(n.started) {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var asking sync.WaitGroup
	var first sync.Once
	for node := range n.members() {
		if node == n.opts.NodeID {
			continue
		}
		asking.Go(func() {
			switch failure, unanswered := n.Call(ctx, node, methodDialBack, []byte(n.opts.Address)); {
			case unanswered != nil:
			case len(failure) == 0:
				cancel()
			default:
				first.Do(func() { err = fmt.Errorf("node %d cannot reach this node at %s (%s)", node, n.opts.Address, failure) })
			}
		})
	}
	asking.Wait()
	if ctx.Err() != nil { // one has succeeded, or might have
		return nil
	}
	return err
}

// dialBack responds with the reason why it cannot reach the caller, or with nothing.
func (n *Network) dialBack(ctx context.Context, from int32, address []byte) ([]byte, error) {
	c, err := n.dial(ctx, from, string(address), greetStream)
	switch _, rejected := errors.AsType[*Rejection](err); {
	case err == nil:
		c.fail(ErrClosed)
		return nil, nil
	case ctx.Err() != nil, isClosed(n.closed):
		return nil, err
	case rejected, errors.Is(err, ErrUntrusted), errors.Is(err, ErrNotNode), hungUp(err):
		return []byte("something else answers there"), nil
	}
	return []byte(err.Error()), nil
}
