package gocall

import (
	"fmt"
	"path"
	"runtime"
	"slices"
	"strings"
)

// maxPlaces keeps a panic short enough for an error row.
const maxPlaces = 4

// Recovered returns a panic of a program's function as an error that names its line, and the nearest of the
// program's calls that led there. The deferred function that has recovered must call it.
func Recovered(cause any) error {
	const recovering = 3 // runtime.Callers, Recovered and its caller
	stack := make([]uintptr, 16)
	frames := runtime.CallersFrames(stack[:runtime.Callers(recovering, stack)])
	var places []string
	for more := true; more && len(places) < maxPlaces; {
		var f runtime.Frame
		if f, more = frames.Next(); within(f, "runtime.", "internal/") {
			continue
		}
		if len(places) > 0 && (isMillrace(f.Function) || within(f, "reflect.Value.call")) {
			break
		}
		places = append(places, fmt.Sprintf("%s:%d", path.Base(f.File), f.Line))
	}
	if len(places) == 0 {
		return fmt.Errorf("panic: %v", cause)
	}
	return fmt.Errorf("panic at %s: %v", strings.Join(places, ", called from "), cause)
}

func within(f runtime.Frame, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(f.Function, prefix) })
}
