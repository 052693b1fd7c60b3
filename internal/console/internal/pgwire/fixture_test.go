package pgwire

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/queries"
	"github.com/millrace/millrace/internal/db/pgtypes"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/sql"
)

// host answers "select N" with the numbers below N, and "select hang" never. It repeats what any other query has brought along.
type host struct {
	open    atomic.Int32 // answers
	revoked atomic.Bool
	retyped atomic.Bool // the column is a bigint
}

func (h *host) LogIn(_ context.Context, l Login) (Visitor, error) {
	if l.User == "guest" {
		return h, nil
	}
	if password, err := l.Password(); err != nil || password == "secret" {
		return h, err
	}
	return nil, api.Errorf(http.StatusUnauthorized, "wrong")
}

func (h *host) Valid() bool { return !h.revoked.Load() }

func (*host) Zone(context.Context, string) (string, error) { return "Europe/Oslo", nil }

func (h *host) Run(ctx context.Context, s queries.Statement) (*queries.Rows, error) {
	_, argument, _ := strings.Cut(strings.TrimSpace(s.SQL), " ")
	values := []string{fmt.Sprintf("%s %v", s.Zone, s.Session.SearchPath)}
	for _, p := range s.Parameters {
		values[0] += fmt.Sprintf(" %s/%s/%q", p.Type, p.BinaryAs, p.Value)
	}
	if count, err := strconv.ParseUint(argument, 10, 16); err == nil {
		values = nil
		for n := range count {
			values = append(values, fmt.Sprint(n))
		}
	}
	switch {
	case argument == "hang":
		<-ctx.Done()
		return nil, ctx.Err()
	case strings.Contains(argument, "wrong"):
		return nil, &ask.Error{Kind: question.BadQuery, Rule: "sql-syntax", Param: "sql", At: strings.Index(s.SQL, "wrong")}
	}
	var messages []byte
	for _, value := range values {
		messages, _ = (&pgproto3.DataRow{Values: [][]byte{[]byte(value)}}).Encode(messages)
	}
	rows := &queries.Rows{ReadCloser: download{bytes.NewReader(messages), h}}
	rows.Columns = []sql.Column{{Name: "n", Type: pgtypes.Type{Base: pgtypes.Text}}}
	if h.retyped.Load() {
		rows.Columns[0].Type.Base = pgtypes.Bigint
	}
	for range s.Parameters {
		rows.Parameters = append(rows.Parameters, pgtypes.Type{Base: pgtypes.Date})
	}
	h.open.Add(1)
	return rows, nil
}

type download struct {
	io.Reader
	host *host
}

func (d download) Close() error {
	d.host.open.Add(-1)
	return nil
}

// fixture is a server in virtual time.
type fixture struct {
	*testing.T
	host   *host
	server *Server
	how    Listening
}

// withServer also checks that the sessions have given everything back.
func withServer(t *testing.T, test func(f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t, host: &host{}}
		f.server = NewServer(f.host)
		defer func() {
			f.server.Close()
			if open, used := f.host.open.Load(), f.server.budget.used.Load(); open != 0 || used != 0 {
				t.Errorf("%d answers and %d bytes are left", open, used)
			}
		}()
		test(f)
	})
}

// client sends messages, and describes those that it gets in a word or two.
type client struct {
	*testing.T
	net.Conn
	key pgproto3.BackendKeyData
	got chan string
}

func (f *fixture) dial() net.Conn {
	ours, theirs := net.Pipe()
	f.server.admit(theirs, f.how)
	f.Cleanup(func() { _ = ours.Close() })
	return ours
}

func (f *fixture) clientOf(conn net.Conn) *client {
	c := &client{T: f.T, Conn: conn, got: make(chan string, 1<<12)}
	go func() {
		for in := pgproto3.NewFrontend(conn, io.Discard); ; {
			m, err := in.Receive()
			if err != nil {
				c.got <- "closed"
				return
			}
			if key, ok := m.(*pgproto3.BackendKeyData); ok {
				c.key = pgproto3.BackendKeyData{ProcessID: key.ProcessID, SecretKey: bytes.Clone(key.SecretKey)}
			}
			c.got <- describe(m)
		}
	}()
	return c
}

func startup(pairs ...string) *pgproto3.StartupMessage {
	m := &pgproto3.StartupMessage{ProtocolVersion: pgproto3.ProtocolVersion30, Parameters: map[string]string{"user": "guest", "database": "shop"}}
	for i := 0; i < len(pairs); i += 2 {
		m.Parameters[pairs[i]] = pairs[i+1]
	}
	return m
}

// connect returns a client that has logged in, with some more startup parameters.
func (f *fixture) connect(pairs ...string) *client {
	f.Helper()
	c := f.clientOf(f.dial())
	if got := c.exchange(startup(pairs...)); !strings.HasSuffix(got, "; I") {
		f.Fatalf("logging in gives %s", got)
	}
	return c
}

// exchange sends messages, and returns all that arrives until the server waits.
func (c *client) exchange(messages ...pgproto3.FrontendMessage) string {
	var bytes []byte
	for _, m := range messages {
		bytes, _ = m.Encode(bytes)
	}
	if bytes != nil {
		go c.Write(bytes)
	}
	synctest.Wait()
	var got []string
	for len(c.got) > 0 {
		got = append(got, <-c.got)
	}
	return strings.Join(got, "; ")
}

func (c *client) expect(want string, messages ...pgproto3.FrontendMessage) {
	c.Helper()
	if got := c.exchange(messages...); got != want {
		c.Errorf("got  %.300s\nwant %s", got, want)
	}
}

func query(text string) *pgproto3.Query { return &pgproto3.Query{String: text} }

func describe(m pgproto3.BackendMessage) string {
	switch m := m.(type) {
	case *pgproto3.ReadyForQuery:
		return string(m.TxStatus)
	case *pgproto3.CommandComplete:
		return string(m.CommandTag)
	case *pgproto3.DataRow:
		return fmt.Sprintf("%s", m.Values)
	case *pgproto3.CopyData:
		return fmt.Sprintf("%x", m.Data)
	case *pgproto3.RowDescription:
		return fmt.Sprintf("%s:%d/%d", m.Fields[0].Name, m.Fields[0].DataTypeOID, m.Fields[0].Format)
	case *pgproto3.ParameterDescription:
		return fmt.Sprint(m.ParameterOIDs)
	case *pgproto3.ParameterStatus:
		return m.Name + "=" + m.Value
	case *pgproto3.NoticeResponse:
		return m.Severity + " " + m.Code
	case *pgproto3.ErrorResponse:
		return strings.TrimSuffix(fmt.Sprint(m.Severity, " ", m.Code, " at ", m.Position), " at 0")
	}
	return strings.TrimPrefix(fmt.Sprintf("%T", m), "*pgproto3.")
}
