package pipecmd

import "github.com/millrace/millrace/connectors"

// services is what a command offers to all connectors, as engine.Options.Services.
type services []any

func (s services) Extend(env connectors.Env) connectors.Env {
	for _, service := range s {
		env = env.WithService(service)
	}
	return env
}
