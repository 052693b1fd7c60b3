// Package httplookup implements the verb `lookup`, which adds the JSON answer of an HTTP service to each row.
// Order, retries and the cache are those of package lookup.
package httplookup

import (
	_ "embed"
	"net/http"
	"slices"

	"github.com/millrace/millrace/connectors/internal/urltemplate"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/net/renew"
	"github.com/millrace/millrace/internal/program/lookup"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(naming.Builtin(verb)) }

//go:embed lookup.md
var doc string

var verb = &operators.Spec{
	Name:    "lookup",
	Summary: "Adds to each row the JSON answer of an HTTP service.",
	Doc:     doc,
	Fields: slices.Concat([]spec.Field{
		{Name: "url", Type: spec.String, Required: true, Secret: true, Example: `"https://crm.example/users/{user}"`,
			Doc: "what to request. Its path and query can hold expressions in braces"},
		{Name: "schema", Type: spec.Schema, Required: true, Example: "{name: string, plan: string|null}", Doc: "the members of the answer to add, as in a source"},
		{Name: "method", Type: spec.Enum, Values: []string{http.MethodGet, http.MethodPost}, Doc: "GET by default, or POST with a body"},
		{Name: "body", Type: spec.ExprMap, Example: "{ip: client_ip}", Doc: "member: expression, sent as a JSON object"},
		{Name: "headers", Type: spec.StringMap, Secret: true, Example: `{Authorization: "Bearer ${TOKEN}"}`, Doc: "the headers of every request"},
		netconf.TLSField,
		{Name: "max_answer", Type: spec.Size, Default: "1MiB", Min: "1", Max: "16MiB", Doc: "a row fails if its answer is longer, after decompression"},
	}, lookup.Fields),
	Example: `with_plan:
  from: clicks
  lookup:
    url: "${CRM_URL:http://127.0.0.1:9000}/ads/{ad}"
    schema: {owner: string, plan: string}
`,
	Tables: true,
	Plan:   plan,
}

// endpoint is the service, as the keys describe it.
type endpoint struct {
	secrets   *renew.Value[secrets]
	method    string
	tls       netconf.TLS
	members   []string     // of the body
	args      []lookup.Arg // those of url, then those of members
	answer    *columnar.Schema
	maxAnswer int64
}

// secrets holds the keys that a file can renew.
type secrets struct {
	url    *urltemplate.Template
	header http.Header
}

func plan(in operators.PlanInput) (_ *operators.Plan, err error) {
	config := in.Config
	e := &endpoint{maxAnswer: config.Get("max_answer").Int}
	if e.secrets, err = netconf.PlanSecrets(config, urltemplate.Place, planSecrets); err != nil {
		return nil, err
	}
	values, err := urltemplate.Compile(config.Get("url"), in.Inputs[0])
	if err != nil {
		return nil, err
	}
	for _, p := range values {
		e.args = append(e.args, lookup.Arg{Program: p, Required: true})
	}
	if err := e.planBody(config, in.Inputs[0]); err != nil {
		return nil, err
	}
	if e.tls, err = netconf.PlanTLS(config); err != nil {
		return nil, err
	}
	if e.tls.Set && e.secrets.Get().url.Server.Scheme != "https" {
		return nil, spec.Errorf(config.Get("tls").Pos, "url", "tls needs a url that begins with https://")
	}
	if e.answer, err = dsl.SchemaOf(config.Get("schema")); err != nil {
		return nil, err
	}
	if len(e.answer.Columns) == 0 {
		return nil, spec.Errorf(config.Get("schema").Pos, "empty", "schema needs at least one column, for instance {name: string}")
	}
	return lookup.Plan(in, lookup.Service{Args: e.args, Answer: e.answer, Connect: e.connect})
}

func planSecrets(config spec.Config) (s secrets, err error) {
	if s.url, err = urltemplate.Parse(config.Get("url")); err != nil {
		return s, err
	}
	s.header, err = netconf.PlanHeaders(config.Get("headers"), "lookup")
	return s, err
}

func (e *endpoint) planBody(config spec.Config, input *columnar.Schema) error {
	method, body := config.Get("method"), config.Get("body")
	switch e.method = method.Text; {
	case body.Set && e.method == http.MethodGet:
		return spec.Errorf(method.Pos, "method", "GET has no body; use POST, or put the values into url")
	case body.Set:
		e.method = http.MethodPost
	case !method.Set:
		e.method = http.MethodGet
	}
	for _, member := range body.Map {
		p, err := lookup.Compile(member.Value, member.Value.Text, input)
		if err != nil {
			return err
		}
		e.members, e.args = append(e.members, member.Key), append(e.args, lookup.Arg{Program: p})
	}
	return nil
}
