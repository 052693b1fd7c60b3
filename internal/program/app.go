package program

import (
	"context"
	_ "embed"
	"errors"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/operators/spec"
)

func init() {
	connectors.RegisterSource(naming.Builtin(appSource))
	connectors.RegisterSink(naming.Builtin(appSink))
}

const appVerb = "app"

// deliveryBytes bounds the rows that are in memory for a subscriber, and those that it sees again after a crash.
const deliveryBytes = 1 << 20

var errNotEmbedded = errors.New("app needs a Go program that runs the pipeline with millrace.Open")

var (
	//go:embed source.md
	sourceDoc string
	//go:embed sink.md
	sinkDoc string
)

var appSource = &connectors.SourceSpec{
	Name:    appVerb,
	Summary: "Takes rows from the Go program that embeds the pipeline.",
	Doc:     sourceDoc,
	Fields:  connectors.IntakeFields,
	Record:  []connectors.Part{topic.ReceivedPart},
	Example: "orders: {app: {}, schema: {shop: string, cents: int64}}",
	Plan: func(in connectors.SourceInput) (*connectors.SourcePlan, error) {
		if in.Schema == nil {
			e := spec.Errorf(in.Config.Pos, "schema-missing", "app needs a schema")
			e.Hint = "add schema: {column: type, …}"
			return nil, e
		}
		return planIntake(in, &connectors.IntakePlan{Push: true, Receive: receiveSent})
	},
}

var appSink = &connectors.SinkSpec{
	Name:    appVerb,
	Summary: "Hands committed rows to the Go program that embeds the pipeline.",
	Doc:     sinkDoc,
	Fields:  []spec.Field{connectors.MaxBacklogField},
	Tables:  true,
	Example: "results: {from: per_minute, app: {}}",
	Plan: func(in connectors.SinkInput) (*connectors.SinkPlan, error) {
		return &connectors.SinkPlan{Guarantee: connectors.AtLeastOnce, Outbox: &connectors.OutboxPlan{
			MaxBytes: deliveryBytes, MaxBacklog: in.Config.Get(connectors.MaxBacklogField.Name).Int, New: newSubscriber,
		}}, nil
	},
}

func receiveSent(ctx context.Context, env connectors.Env, to connectors.Intake) error {
	link, ok := connectors.Service[*Link](env)
	if !ok {
		return errNotEmbedded
	}
	env.Health().Outage(nil)
	link.inlets[env.Node].serve(ctx, to)
	return nil
}

func newSubscriber(env connectors.Env) (connectors.OutboxSink, error) {
	link, ok := connectors.Service[*Link](env)
	if !ok {
		return nil, errNotEmbedded
	}
	return link.outlets[env.Node].newSink(), nil
}
