package gocall

import (
	"reflect"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/bind"
)

// class is a set of types that are the same in memory.
type class uint8

const (
	other class = iota
	integer
	float
	text
	boolean
	pointer
	instant
	decimal
)

func classOf(t reflect.Type) class {
	switch t.Kind() {
	case reflect.Int, reflect.Int64, reflect.Uint, reflect.Uint64:
		if t.Size() == 8 {
			return integer
		}
	case reflect.Float64:
		return float
	case reflect.String:
		return text
	case reflect.Bool:
		return boolean
	case reflect.Pointer:
		return pointer
	case reflect.Struct:
		if t.ConvertibleTo(reflect.TypeFor[time.Time]()) {
			return instant
		} else if t == reflect.TypeFor[bind.Decimal]() {
			return decimal
		}
	}
	return other
}

type call = func(*Frame) error

// compiled returns the call for a function's type, or nil. It and the functions below turn one class
// after the other into a type argument.
func compiled(t reflect.Type) call {
	var params []class
	for in := range t.Ins() {
		params = append(params, classOf(in))
	}
	switch classOf(t.Out(0)) {
	case integer:
		return returning[int64](params)
	case float:
		return returning[float64](params)
	case text:
		return returning[string](params)
	case boolean:
		return returning[bool](params)
	case pointer:
		return returning[*byte](params)
	case instant:
		return returning[time.Time](params)
	case decimal:
		return returning[bind.Decimal](params)
	}
	return nil
}

func returning[R any](params []class) call {
	switch {
	case len(params) == 0:
		return call0[R]
	case len(params) == 3:
		return firstOfThree[R](params)
	case len(params) == 4 && [4]class(params) == [4]class{float, float, float, float}:
		return callFloats[R]
	case len(params) > 3:
		return nil
	}
	switch params[0] {
	case integer:
		return taking[R, int64](params)
	case float:
		return taking[R, float64](params)
	case text:
		return taking[R, string](params)
	case boolean:
		return taking[R, bool](params)
	case pointer:
		return taking[R, *byte](params)
	case instant:
		return taking[R, time.Time](params)
	case decimal:
		return taking[R, bind.Decimal](params)
	}
	return nil
}

func taking[R, A any](params []class) call {
	if len(params) == 1 {
		return call1[R, A]
	}
	return [...]call{
		integer: call2[R, A, int64], float: call2[R, A, float64], text: call2[R, A, string], boolean: call2[R, A, bool],
		pointer: call2[R, A, *byte], instant: call2[R, A, time.Time], decimal: call2[R, A, bind.Decimal],
	}[params[1]]
}

func firstOfThree[R any](params []class) call {
	switch params[0] {
	case integer:
		return secondOfThree[R, int64](params)
	case float:
		return secondOfThree[R, float64](params)
	case text:
		return secondOfThree[R, string](params)
	}
	return nil
}

func secondOfThree[R, A any](params []class) call {
	return [decimal + 1][decimal + 1]call{
		integer: {integer: call3[R, A, int64, int64], float: call3[R, A, int64, float64], text: call3[R, A, int64, string]},
		float:   {integer: call3[R, A, float64, int64], float: call3[R, A, float64, float64], text: call3[R, A, float64, string]},
		text:    {integer: call3[R, A, string, int64], float: call3[R, A, string, float64], text: call3[R, A, string, string]},
	}[params[1]][params[2]]
}

func call0[R any](f *Frame) (err error) {
	if f.fails {
		*(*R)(f.Result), err = (*(*func() (R, error))(f.fn))()
	} else {
		*(*R)(f.Result) = (*(*func() R)(f.fn))()
	}
	return err
}

func call1[R, A any](f *Frame) (err error) {
	a := *(*A)(f.Args[0])
	if f.fails {
		*(*R)(f.Result), err = (*(*func(A) (R, error))(f.fn))(a)
	} else {
		*(*R)(f.Result) = (*(*func(A) R)(f.fn))(a)
	}
	return err
}

func call2[R, A, B any](f *Frame) (err error) {
	a, b := *(*A)(f.Args[0]), *(*B)(f.Args[1])
	if f.fails {
		*(*R)(f.Result), err = (*(*func(A, B) (R, error))(f.fn))(a, b)
	} else {
		*(*R)(f.Result) = (*(*func(A, B) R)(f.fn))(a, b)
	}
	return err
}

func call3[R, A, B, C any](f *Frame) (err error) {
	a := *(*A)(f.Args[0])
	b := *(*B)(f.Args[1])
	c := *(*C)(f.Args[2])
	if f.fails {
		*(*R)(f.Result), err = (*(*func(A, B, C) (R, error))(f.fn))(a, b, c)
	} else {
		*(*R)(f.Result) = (*(*func(A, B, C) R)(f.fn))(a, b, c)
	}
	return err
}

func callFloats[R any](f *Frame) (err error) {
	a := floatAt(f.Args[0])
	b := floatAt(f.Args[1])
	c := floatAt(f.Args[2])
	d := floatAt(f.Args[3])
	if f.fails {
		*(*R)(f.Result), err = (*(*func(a, b, c, d float64) (R, error))(f.fn))(a, b, c, d)
	} else {
		*(*R)(f.Result) = (*(*func(a, b, c, d float64) R)(f.fn))(a, b, c, d)
	}
	return err
}

func floatAt(p unsafe.Pointer) float64 { return *(*float64)(p) }
