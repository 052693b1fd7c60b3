package millrace

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/program/onstart"
	"github.com/millrace/millrace/operators"
)

type verb struct {
	kind dsl.Kind
	name string
}

// reserved holds the built-in verbs that do not yield to a program's. They are registered before this package starts.
var reserved = func() map[verb]bool {
	verbs := map[verb]bool{}
	for _, s := range operators.Default.List() {
		verbs[verb{dsl.Operator, s.Name}] = !s.Fallback
	}
	for _, s := range connectors.Default.Sources() {
		verbs[verb{dsl.Source, s.Name}] = !s.Fallback
	}
	for _, s := range connectors.Default.Sinks() {
		verbs[verb{dsl.Sink, s.Name}] = !s.Fallback
	}
	return verbs
}()

// addVerb adds a program's verb to its registry, unless a pipeline file could not use it under that name.
func addVerb[Spec any](kind dsl.Kind, name string, s *Spec, add func(*Spec) error, opts []Option) error {
	switch {
	case kind.HasKey(name):
		return fmt.Errorf("the name is a key of every %s; choose another", kind)
	case reserved[verb{kind, name}]:
		return errors.New("the name is that of a built-in operator or connector type; choose another")
	}
	if err := add(s); err != nil {
		return err
	}
	onstart.Register(kind.String(), name, *apply(opts).hooks)
	return nil
}
