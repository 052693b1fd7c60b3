package connectors

import (
	"context"

	"github.com/millrace/millrace/operators/columnar"
)

// Describer finds out how to read something that is named by a URL, for `millrace create`.
type Describer struct {
	// Schemes lists the schemes of the URLs that it takes, such as postgres.
	Schemes []string
	// Describe changes nothing on the other side. table is the argument of --table, or "".
	Describe func(ctx context.Context, env Env, url, table string) (*Description, error)
}

// Description is a source's declaration, before it is written as YAML.
type Description struct {
	Name    string   // of the table, bucket or topic, for the pipeline's name
	Options []Option // of the verb
	Format  string   // "" if the verb has none
	Schema  *columnar.Schema
	Key     []string // set if the source is a table
	Several bool     // it reads several objects one after another, so its first rows say little about order
	Notes   []string // what the user should check, a sentence each
}

// Option is one key of a verb.
type Option struct {
	Name, Value string
	// Variable, if set, names an environment variable to write in place of a Value that is secret.
	Variable string
}
