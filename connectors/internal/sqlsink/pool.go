package sqlsink

import (
	"context"
	"errors"
	"sync"

	"github.com/millrace/millrace/connectors"
)

// sharedConns is enough for a few slow tables not to delay the others, and fits the smallest hosted servers.
const sharedConns = 8

var (
	poolsMu sync.Mutex
	pools   = map[poolKey]*pool{}
)

type poolKey struct {
	pipeline, dir, address string
	table                  string // of a sink that shares with no other
	size                   int
}

// pool has the connections that a pipeline's sinks share in one database. Checks and verifications use it too: the
// engine starts them all at once, and on a full server the idle connections would lock them out.
type pool struct {
	key   poolKey
	users int           // guarded by poolsMu
	turns chan struct{} // has an element for each connection in use
	idle  chan Conn
}

// joinPool returns the target's pool, which the caller must leave. A sink with several writers has its own.
func (t target) joinPool(env connectors.Env) *pool {
	key := poolKey{pipeline: env.Pipeline, dir: env.Dir, address: t.db.Login(), size: sharedConns}
	if t.Writers > 1 {
		key.table, key.size = t.table, t.Writers
	}
	poolsMu.Lock()
	defer poolsMu.Unlock()
	if pools[key] == nil {
		pools[key] = &pool{key: key, turns: make(chan struct{}, key.size), idle: make(chan Conn, key.size)}
	}
	pools[key].users++
	return pools[key]
}

// leave closes the connections if nobody else uses the pool.
func (p *pool) leave() {
	poolsMu.Lock()
	p.users--
	last := p.users == 0
	if last {
		delete(pools, p.key)
	}
	poolsMu.Unlock()
	if last {
		p.closeIdle()
	}
}

// borrow waits for a turn, and calls use with a connection. Unless that fails, it must leave no transaction open.
func (t target) borrow(ctx context.Context, env connectors.Env, use func(Conn) error) (err error) {
	p := t.joinPool(env)
	defer p.leave()
	select {
	case p.turns <- struct{}{}:
		defer func() { <-p.turns }()
	case <-ctx.Done():
		return connectors.Transient(ctx.Err())
	}
	conn := p.takeIdle()
	if conn == nil {
		err = t.inTime(ctx, func(ctx context.Context) error {
			conn, err = t.db.Dial(ctx, env)
			return err
		})
	}
	if err != nil {
		return err
	}
	if err = use(conn); err == nil && ctx.Err() == nil {
		p.idle <- conn
		return nil
	}
	conn.Close()
	if errors.Is(err, connectors.ErrTransient) { // after a failover, each would fail in turn
		p.closeIdle()
	}
	return err
}

// takeIdle returns nil if no connection is idle.
func (p *pool) takeIdle() Conn {
	select {
	case conn := <-p.idle:
		return conn
	default:
		return nil
	}
}

func (p *pool) closeIdle() {
	for conn := p.takeIdle(); conn != nil; conn = p.takeIdle() {
		conn.Close()
	}
}
