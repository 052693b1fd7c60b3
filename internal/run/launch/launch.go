// Package launch is what `millrace run` and an embedded pipeline share when they start a worker: the layout
// of a data directory, the worker's name, the schema registry and the rules that old state needs.
package launch

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
)

// EngineClient is the client ID of a worker on the built-in log.
const EngineClient = "millrace-engine"

// LogDir returns where a data directory keeps the built-in log.
func LogDir(data string) string { return filepath.Join(data, "log") }

// StateDir returns where a data directory keeps a pipeline's state.
func StateDir(data string, g *dsl.Graph) string { return filepath.Join(data, "state", g.Name) }

// FilesOf returns what a data directory has of a pipeline, beside the log.
func FilesOf(data, pipeline string) (paths []string) {
	entries, _ := os.ReadDir(filepath.Join(data, "state")) // without the directory there is nothing
	for _, e := range entries {
		if name, _, _ := strings.Cut(e.Name(), "."); name == pipeline {
			paths = append(paths, filepath.Join(data, "state", e.Name()))
		}
	}
	return paths
}

// Services is what a worker offers to all connectors, as engine.Options.Services.
type Services []any

// Extend implements engine.Services.
func (s Services) Extend(env connectors.Env) connectors.Env {
	for _, service := range s {
		env = env.WithService(service)
	}
	return env
}
