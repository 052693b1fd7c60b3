// Package gocall calls a function whose type is known only at run time, if possible without reflection.
//
// reflect.Call is slow and allocates. A compiled call needs the function's type at compile time, and
// there are too many. But types that are the same in memory are passed alike: a defined type and its underlying
// type, all pointers, all integers of 64 bits. Go's own generics rely on that. So this package sorts types into a
// few classes, and has a compiled call for each usual combination of them:
//
//   - up to two parameters of any class,
//   - three that are integers, floats or strings,
//   - four floats,
//
// with a result of any class, and with or without an error. All other functions go through reflect.Call.
package gocall

import (
	"reflect"
	"unsafe"
)

// Frame holds the arguments and the result of a function's calls. It belongs to one goroutine.
type Frame struct {
	Args   []unsafe.Pointer // each points to a value of its parameter's type
	Result unsafe.Pointer

	calls Counter
	call  func(*Frame) error
	fn    unsafe.Pointer // points to the function value
	fails bool           // the function also returns an error
}

// NewFrame prepares calls of fn, which must return a value, or a value and an error.
func NewFrame(fn reflect.Value) *Frame {
	t := fn.Type()
	held, result := reflect.New(t), reflect.New(t.Out(0))
	held.Elem().Set(fn)
	f := &Frame{Result: result.UnsafePointer(), call: compiled(t), fn: held.UnsafePointer(), fails: t.NumOut() == 2}
	var args []reflect.Value
	for in := range t.Ins() {
		arg := reflect.New(in)
		f.Args, args = append(f.Args, arg.UnsafePointer()), append(args, arg.Elem())
	}
	if f.call == nil {
		f.call = func(*Frame) (err error) {
			out := fn.Call(args)
			result.Elem().Set(out[0])
			if f.fails {
				err, _ = out[1].Interface().(error)
			}
			return err
		}
	}
	return f
}

// Call calls the function with Args and sets Result. A panic becomes the error.
func (f *Frame) Call() (err error) {
	f.calls.Count()
	defer func() {
		if r := recover(); r != nil {
			err = Recovered(r)
		}
	}()
	return f.call(f)
}
