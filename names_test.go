package millrace_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/millrace/millrace"
)

func TestNamesThatAProgramCannotTake(t *testing.T) {
	t.Parallel()
	keyed := func(name string) { millrace.Keyed[struct{}, sale, sale, sale](name, nil) }
	echo := func(_ context.Context, s sale) (sale, error) { return s, nil }
	for want, register := range map[string]func(){
		`Func("upper"): the name is that of a built-in`:    func() { millrace.Func("upper", twelfths) },
		`Keyed("filter"): the name is that of a built-in`:  func() { keyed("filter") },
		`Lookup("map"): the name is that of a built-in`:    func() { millrace.Lookup("map", echo) },
		`Sink("file"): the name is that of a built-in`:     func() { millrace.Sink[script, sale]("file", nil) },
		`Keyed("from"): the name is a key of every`:        func() { keyed("from") },
		`Lookup("was"): the name is a key of every`:        func() { millrace.Lookup("was", echo) },
		`Sink("key"): the name is a key of every sink`:     func() { millrace.Sink[script, sale]("key", nil) },
		`Source("schema"): the name is a key of every sou`: func() { millrace.Source[script, int, sale]("schema", nil) },
	} {
		func() {
			defer func() { failsWith(t, fmt.Errorf("%v", recover()), want) }()
			register()
		}()
	}
}
