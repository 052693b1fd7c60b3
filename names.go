package millrace

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/program/onstart"
)

// addVerb adds a program's verb to its registry, unless a pipeline file could not use it under that name.
func addVerb[Spec any](kind dsl.Kind, name string, s *Spec, add func(*Spec) error, opts []Option) error {
	switch {
	case kind.HasKey(name):
		return fmt.Errorf("the name is a key of every %s; choose another", kind)
	case naming.Reserved(naming.Kind(kind.String()), name):
		return errors.New("the name is that of a built-in operator or connector type; choose another")
	}
	if err := add(s); err != nil {
		return err
	}
	onstart.Register(kind.String(), name, *apply(opts).hooks)
	return nil
}
