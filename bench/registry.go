package main

import (
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/registry"
	"github.com/millrace/millrace/internal/schemas/registryclient"

	_ "github.com/millrace/millrace/connectors/codec/avro"
	_ "github.com/millrace/millrace/connectors/codec/parquet"
	_ "github.com/millrace/millrace/connectors/codec/protobuf"
	_ "github.com/millrace/millrace/connectors/directory"
)

// This file, charts.go, iceberg.go and go*.go hold all that older revisions cannot compile, and revision.Build leaves them out for those.

func init() {
	addRegistry = func(o *engine.Options) error {
		c, err := registryclient.New(registryclient.Options{URL: "http://built-in/", Transport: registry.New(o.Cluster, nil).Transport(nil)})
		o.Services = withRegistry{c}
		return err
	}
}

type withRegistry struct{ codec.Registry }

func (r withRegistry) Extend(env connectors.Env) connectors.Env { return env.WithService(r.Registry) }
