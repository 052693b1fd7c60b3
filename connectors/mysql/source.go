package mysql

import (
	"context"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/copysource"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

type source struct {
	*config
	env  connectors.Env
	want []string

	database *database          // set for the tables of a copy, and their leader
	copied   *copysource.Member // set for those tables
}

// leads reports whether it is the source of many tables itself; see copy.go.
func (c *config) leads() bool { return c.Table.Table == "" }

// Splits implements connectors.Source.
func (s *source) Splits(context.Context) ([]connectors.Split, error) {
	return []connectors.Split{{ID: "changes"}}, nil
}

// Open implements connectors.Source. It does not wait for the server.
func (s *source) Open(ctx context.Context, _ connectors.Split, pos []byte) (connectors.Reader, error) {
	at, err := decodePosition(pos)
	if err != nil {
		return nil, err
	}
	r, err := startReader(ctx, []*source{s}, []position{at}, nil)
	return capture.Single{Reader: r}, err
}

// Close implements connectors.Source.
func (s *source) Close() error { return nil }

// openChangefeed implements connectors.ChangefeedPlan.Open.
func openChangefeed(ctx context.Context, members []connectors.Member) (connectors.ChangefeedReader, error) {
	if copysource.Servers(members) != nil {
		return copysource.OpenChangefeed(ctx, members, openTables)
	}
	return openTables(ctx, members, nil)
}

func decodeMembers(members []connectors.Member) (sources []*source, positions []position, err error) {
	for i, m := range members {
		at, err := decodePosition(m.Position)
		if err != nil {
			return nil, nil, capture.Blame(i, err)
		}
		s, ok := m.Source.(*source)
		if !ok {
			s = m.Source.(tableSource).source
		}
		sources, positions = append(sources, s), append(positions, at)
	}
	return sources, positions, nil
}

// startReader returns a running reader. With until, the pipeline's position, it is a replay.
func startReader(ctx context.Context, sources []*source, at []position, until *position) (*capture.Reader, error) {
	var members []capture.Member
	for i, s := range sources {
		if !s.leads() {
			members = append(members, capture.Member{Declaration: &s.Declaration, Env: s.env, Want: s.want, Position: at[i].encode()})
		}
	}
	r, err := capture.NewReader(dialect, members, newSession(sources, at, until).standing(capture.Progress{}))
	if err != nil {
		return nil, err
	}
	r.Replay = until != nil
	r.Start(ctx, func(ctx context.Context) error { return newSession(sources, at, until).run(ctx, r) })
	return r, nil
}

// sessionSettings let a query name every date that a key can hold, and a connection rest between its queries.
const sessionSettings = "SET sql_mode = CONCAT(@@sql_mode, ',ALLOW_INVALID_DATES'), wait_timeout = 600, lock_wait_timeout = 10"

// queryTimeout bounds the queries that take no time on a healthy server.
const queryTimeout = 30 * time.Second

func (s *source) connect(ctx context.Context) (*mysqlconn.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	conn, err := s.Connect(ctx, s.env.Dir)
	if err != nil {
		return nil, err
	}
	if err := conn.Run(ctx, sessionSettings); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}
