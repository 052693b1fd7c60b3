// Package webhook implements the `http` sink, which posts rows to a URL at least once.
//
// A delivery is cut into requests by its rows alone. So every attempt, on any worker, sends the same
// bodies under the same idempotency keys, and a receiver can drop the repeats.
package webhook

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/contract/batching"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/operators/spec"
)

func init() { connectors.RegisterSink(naming.Builtin(sinkSpec)) }

// maxRequests is the number of requests after which a worker must show that it was not replaced.
const maxRequests = 100

//go:embed sink.md
var sinkDoc string

var sinkSpec = &connectors.SinkSpec{
	Name:    "http",
	Summary: "Posts rows to a webhook, at least once.",
	Doc:     sinkDoc,
	Fields: slices.Concat([]spec.Field{
		{Name: "url", Type: spec.String, Primary: true, Required: true, Secret: true, Doc: "where to post. Its path and query can hold expressions in braces"},
		{Name: "headers", Type: spec.StringMap, Secret: true, Example: `{Authorization: "Bearer ${TOKEN}"}`, Doc: "headers of every request"},
		{Name: "secret", Type: spec.String, Secret: true,
			Doc: "signs the requests: `whsec_` and at least 24 bytes in base64. To rotate it, give both, separated by a space"},
		{Name: "timeout", Type: spec.Duration, Default: "30s", Min: "10ms", Max: "10m", Doc: "how long a request may take before it is repeated"},
		netconf.TLSField,
	}, batching.Fields("a request", "1", "1MiB", "0s")),
	FormatKinds: codec.Text,
	Default:     "json",
	Example:     `alerts: {from: per_minute, http: {url: "${HOOK_URL:http://127.0.0.1:9000/alerts}"}, key: ad}`,
	Plan:        plan,
}

func plan(in connectors.SinkInput) (*connectors.SinkPlan, error) {
	to, err := planEndpoint(in.Config)
	if err != nil {
		return nil, err
	}
	route, err := planRoute(in)
	if err != nil {
		return nil, err
	}
	format, ok := codec.Lookup(in.Format.Name)
	if !ok {
		return nil, spec.Errorf(in.Config.Pos, "unknown-format", "unknown format %q", in.Format.Name)
	}
	newEncoder, err := format.Encoders(in.Schema, in.Format.Config)
	if err != nil {
		return nil, err
	}
	outbox := batching.Plan(in.Config)
	rows, size := int(outbox.MaxRows), int(outbox.MaxBytes)
	// A delivery can exceed its limits by one batch of the outbox.
	outbox.MaxRows *= maxRequests / 2
	outbox.MaxBytes *= maxRequests / 2
	outbox.Layout = fmt.Sprintf("%s, %d rows and %d bytes a request", describe(in.Format), rows, size)
	outbox.Receiver = strings.TrimRight(netconf.Resource(in.Config.Get("url").Text), "/")
	route.addTo(outbox, to)
	outbox.New = func(env connectors.Env) (connectors.OutboxSink, error) {
		encoder, err := newEncoder(env.Logger)
		if err != nil {
			return nil, err
		}
		return &sink{
			env: env, to: to, schema: in.Schema, encoder: encoder, framing: framingOf(in.Format.Name, rows, encoder.Header()),
			maxRows: rows, maxBytes: size, gathers: rows > 1 && route.keepsKeys, byURL: map[string]*batch{},
		}, nil
	}
	return &connectors.SinkPlan{Guarantee: connectors.AtLeastOnce, Outbox: outbox, Check: to.check}, nil
}

// describe returns a format's name with the options that are set.
func describe(f connectors.Format) string {
	text := f.Name
	for _, name := range slices.Sorted(maps.Keys(f.Config.Values)) {
		if v := f.Config.Values[name]; v.Set {
			text += fmt.Sprintf(" %s=%q", name, v.Text)
		}
	}
	return text
}
