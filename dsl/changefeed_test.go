package dsl_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/spec"
)

const shopSources = `
pipeline: p
sources:
  orders: {database: shop, schema: {id: int64}}
  users: {database: shop, schema: {id: int64}, table: {key: id}}
  prices: {database: shop, schema: {id: int64, at: timestamp}, table: {key: id}, event_time: at}
  leads: {database: crm, schema: {id: int64}}
`

func parseShop(t *testing.T, rest string) *dsl.Graph {
	t.Helper()
	c := catalog
	c.Connectors = &connectors.Registry{}
	for _, name := range []string{"postgres", "http", "topic"} {
		s, _ := connectors.Default.Sink(name)
		_ = c.Connectors.AddSink(s) // or Parse fails
	}
	_ = c.Connectors.AddSource(&connectors.SourceSpec{
		Name: "database", Fields: []spec.Field{{Name: "name", Type: spec.String, Primary: true}},
		Plan: func(in connectors.SourceInput) (*connectors.SourcePlan, error) {
			p := &connectors.SourcePlan{Schema: in.Schema, New: func(connectors.Env, []string) (connectors.Source, error) { return nil, nil }}
			p.Changefeed = &connectors.ChangefeedPlan{Key: in.Config.Get("name").Text}
			return p, nil
		},
	})
	g, err := dsl.Parse("t.yaml", []byte(shopSources+rest), c)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func TestExplainSaysHowTransactionsReachASink(t *testing.T) {
	const table = `postgres: {url: "postgres://db/x", table: t`
	for sink, want := range map[string]string{
		"from: users, " + table + "}":             "whole, unless",
		"from: users, " + table + ", writers: 3}": "whole for each of its 3 writers",
		"from: [orders, leads], " + table + "}":   "in parts, because its rows come from several changefeeds",
		`from: orders, http: "http://hook"`:       "in parts, because its deliveries are not atomic",
		"from: orders, topic: t":                  "whole in each epoch",
	} {
		var text strings.Builder
		err := dsl.Explain(&text, parseShop(t, "sinks:\n  out: {"+sink+"}\n"), dsl.Text)
		if err != nil || !regexp.MustCompile(`(?s)changefeed +orders, users, prices\n.*transactions +`+want).MatchString(text.String()) {
			t.Errorf("%s: want %q, got %v\n%s", sink, want, err, &text)
		}
	}
}

func TestWhichJoinsAreByCommit(t *testing.T) {
	byCommit := func(g *dsl.Graph) bool { return g.Nodes[len(g.Nodes)-1].Inputs[0][0].From.Op.ByCommit }
	for from, want := range map[string]struct{ byCommit, warns bool }{
		"left: orders, right: users":   {byCommit: true},
		"left: users, right: some":     {byCommit: true},
		"left: orders, right: prices":  {},
		"left: leads, right: users":    {},
		"left: orders, right: counted": {},
		"left: first, right: users":    {warns: true},
		"left: mixed, right: users":    {warns: true},
	} {
		g := parseShop(t, `operators:
  some: {from: orders, filter: id > 0}
  mixed: {from: [orders, leads], filter: id > 0}
  counted: {from: users, aggregate: {by: id, compute: {n: count()}}}
  first: {from: {left: orders, right: users}, join: {on: id}}
  joined: {from: {`+from+`}, join: {on: id, lookup: true}}
sinks:
  out: {from: joined, topic: out}
`)
		if warns := strings.Contains(fmt.Sprint(dsl.Lint(g)), "[join-commit]"); byCommit(g) != want.byCommit || warns != want.warns {
			t.Errorf("%s: by commit: %t, warns: %t", from, byCommit(g), warns)
		}
	}
}
