package gocall

import (
	"fmt"
	"path"
	"runtime"
	"strings"
)

// Recovered returns a panic of a program's function as an error that names its line. The deferred function
// that has recovered must call it.
func Recovered(cause any) error {
	const recovering = 3 // runtime.Callers, Recovered and its caller
	stack := make([]uintptr, 16)
	frames := runtime.CallersFrames(stack[:runtime.Callers(recovering, stack)])
	for more := true; more; {
		var f runtime.Frame
		if f, more = frames.Next(); !strings.HasPrefix(f.Function, "runtime.") && !strings.HasPrefix(f.Function, "internal/") {
			return fmt.Errorf("panic at %s:%d: %v", path.Base(f.File), f.Line, cause)
		}
	}
	return fmt.Errorf("panic: %v", cause)
}
