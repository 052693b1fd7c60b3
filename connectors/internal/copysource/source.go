package copysource

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// Plan returns the plan of a source of many tables, to which the caller adds Changefeed. newServer must not connect.
func Plan(selection *Selection, newServer func(connectors.Env) Server) *connectors.SourcePlan {
	o := &origin{selection, newServer}
	return &connectors.SourcePlan{
		Schema: dbcopy.Schema, Origin: o, Check: o.check, Guarantee: connectors.ExactlyOnce,
		Continuity: &connectors.Continuity{Verify: o.verify, Renew: o.renew},
		New:        func(env connectors.Env, _ []string) (connectors.Source, error) { return o.newSource(env), nil },
	}
}

// origin is the dbcopy.Origin of a source.
type origin struct {
	*Selection
	newServer func(connectors.Env) Server
}

func (o *origin) newSource(env connectors.Env) *source {
	return &source{Selection: o.Selection, server: o.newServer(env), env: env, link: dbcopy.LinkOf(env), created: time.Now(), failed: map[string]*record{}}
}

// Survey implements dbcopy.Origin.
func (o *origin) Survey(ctx context.Context, env connectors.Env) (*dbcopy.Survey, error) {
	database, p, err := o.rehearse(ctx, env)
	if err != nil {
		return nil, err
	}
	survey := &dbcopy.Survey{Database: database, DefaultSchema: o.schema, Unmatched: o.unmatched(definitions(p.records))}
	for _, r := range p.records {
		d := r.Definition
		t := dbcopy.Surveyed{Table: cmp.Or(r.Table, &dbcopy.Table{Schema: d.Schema, Name: d.Name}), Excluded: r.State == excluded, Options: d.Options}
		for _, c := range d.Columns {
			if r.ExcludedAs[c.Copy.ID] != "" || c.Unsent != "" {
				t.ExcludedColumns = append(t.ExcludedColumns, c.Copy.Name)
			}
		}
		if r.fault != nil {
			t.Reason, t.Fix = r.fault.Problem, r.fault.Fix
		}
		survey.Tables = append(survey.Tables, t)
	}
	return survey, nil
}

func (o *origin) check(ctx context.Context, env connectors.Env) error {
	_, p, err := o.rehearse(ctx, env)
	if err != nil {
		return err
	}
	if err := cmp.Or(o.checkSpelling(definitions(p.records)), p.checkMembers()); err != nil {
		return &connector.PassableError{Err: err} // only the reader knows whether this is the first start
	}
	return nil
}

// rehearse returns the plan of a first start.
func (o *origin) rehearse(ctx context.Context, env connectors.Env) (database string, p *plan, err error) {
	s := o.newSource(env)
	defer s.Close()
	s.link = dbcopy.LinkOf(connectors.Env{}) // or it would answer the run's requests
	if database, err = s.server.Check(ctx); err != nil {
		return "", nil, err
	}
	catalog, err := s.server.Catalog(ctx, nil, nil)
	if err != nil {
		return "", nil, err
	}
	return database, s.newPlan(nil, nil, catalog), nil
}

func (o *origin) verify(ctx context.Context, env connectors.Env, data []byte) (connectors.Verdict, error) {
	at, err := decodePosition(data)
	if err != nil || at.Shared == "" {
		return connectors.Verdict{}, err
	}
	server := o.newServer(env)
	defer server.Close()
	return server.Verify(ctx, at.shared())
}

// renew returns a position from which all tables are read again.
func (o *origin) renew(ctx context.Context, env connectors.Env, data []byte) ([]byte, error) {
	at, err := decodePosition(data)
	if err != nil {
		return nil, err
	}
	server := o.newServer(env)
	defer server.Close()
	at.Shared = ""
	return at.encode(), server.Renew(ctx)
}

// source is a source of many tables.
type source struct {
	*Selection
	server  Server
	env     connectors.Env
	link    *dbcopy.Link
	created time.Time
	marks   map[string][]byte // the committed ones
	// failed holds the tables with a fault that the catalog does not show, by Definition.ID.
	failed map[string]*record
}

// Servers returns those of a changefeed's sources of many tables.
func Servers(members []connectors.Member) (servers []Server) {
	for _, m := range members {
		if s, ok := m.Source.(*source); ok {
			servers = append(servers, s.server)
		}
	}
	return servers
}

// Splits implements connectors.Source.
func (*source) Splits(context.Context) ([]connectors.Split, error) {
	return []connectors.Split{{ID: "changes"}}, nil
}

// ResumeMarks implements connector.Marker.
func (s *source) ResumeMarks(_ string, marks map[string][]byte) { s.marks = marks }

// Open implements connectors.Source.
func (*source) Open(context.Context, connectors.Split, []byte) (connectors.Reader, error) {
	return nil, errors.New("a source of many tables is read only as a member of its changefeed")
}

// Close implements connectors.Source.
func (s *source) Close() error { return s.server.Close() }

func definitions(records []*record) (all []*Definition) {
	for _, r := range records {
		all = append(all, r.Definition)
	}
	return all
}

var _ connector.Marker = (*source)(nil)
