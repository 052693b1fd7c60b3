package gocall

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/bind"
)

// TestEverySignature has reflect make functions of types other than those that the calls are compiled for.
func TestEverySignature(t *testing.T) {
	type name string
	samples := []any{uint(7), 2.5, name("text"), true, new("pointed"), time.Unix(3, 4), bind.Decimal{Units: 5, Scale: 6}, int16(-8), []int{9}}
	lists := [][]any{{}}
	for i := 0; len(lists[i]) < 3; i++ {
		for _, s := range samples {
			lists = append(lists, append(slices.Clone(lists[i]), s))
		}
	}
	direct := 0
	for _, args := range append(lists, []any{1.0, 2.0, 3.0, 4.0}, []any{1, 2, 3, 4, 5}) {
		for _, result := range samples {
			check(t, args, result, errors.New("failed"))
			if check(t, args, result, nil) {
				direct++
			}
		}
	}
	if want := 7 * (1 + 7 + 7*7 + 3*3*3 + 1); direct != want {
		t.Errorf("%d signatures have a compiled call, want %d", direct, want)
	}
}

func TestPanicNamesItsLine(t *testing.T) {
	for _, fn := range []any{func(n int) int { return 1 / n }, func(n int8) int8 { return 1 / n }} {
		if err := NewFrame(reflect.ValueOf(fn)).Call(); err == nil || !strings.HasPrefix(err.Error(), "panic at gocall_test.go:") {
			t.Errorf("%T: %v", fn, err)
		}
	}
}

// check calls a function that expects args and returns result, and failure unless that is nil. It reports
// whether the call was a compiled one.
func check(t *testing.T, args []any, result any, failure error) bool {
	var in []reflect.Type
	for _, a := range args {
		in = append(in, reflect.TypeOf(a))
	}
	out, results := []reflect.Type{reflect.TypeOf(result)}, []reflect.Value{reflect.ValueOf(result)}
	if failure != nil {
		out, results = append(out, reflect.TypeFor[error]()), append(results, reflect.ValueOf(&failure).Elem())
	}
	typ := reflect.FuncOf(in, out, false)
	f := NewFrame(reflect.MakeFunc(typ, func(got []reflect.Value) []reflect.Value {
		for i := range got {
			if !reflect.DeepEqual(got[i].Interface(), args[i]) {
				t.Errorf("%s: argument %d is %v, want %v", typ, i, got[i], args[i])
			}
		}
		return results
	}))
	for i, a := range args {
		reflect.NewAt(in[i], f.Args[i]).Elem().Set(reflect.ValueOf(a))
	}
	err := f.Call()
	if got := reflect.NewAt(out[0], f.Result).Elem().Interface(); err != failure || !reflect.DeepEqual(got, result) {
		t.Errorf("%s: got %v and %v, want %v and %v", typ, got, err, result, failure)
	}
	return compiled(typ) != nil
}
