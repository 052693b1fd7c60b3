package gocall

import (
	"path"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
)

const (
	module = "github.com/millrace/millrace"
	// maxStackLines keeps a stack short enough for a status.
	maxStackLines = 6
	// maxDumpBytes holds the stacks of some ten thousand goroutines.
	maxDumpBytes = 64 << 20
)

// IsProgram reports whether fn is a function of the program, rather than nil or one of Millrace.
func IsProgram(fn any) bool {
	v := reflect.ValueOf(fn)
	return !v.IsNil() && !isMillrace(runtime.FuncForPC(v.Pointer()).Name())
}

// ChildStack is Watch.Stack for the goroutines that the calling one has started.
func ChildStack() string {
	creator := " in goroutine " + goroutineID() + "\n"
	return findStack(func(trace string) bool { return strings.Contains(trace, creator) })
}

func goroutineID() string {
	var header [64]byte
	return strings.Fields(string(header[:runtime.Stack(header[:], false)]))[1]
}

func hasID(trace, id string) bool { return strings.HasPrefix(trace, "goroutine "+id+" ") }

// findStack returns the program's lines in the first matching goroutine that has any.
func findStack(matches func(trace string) bool) string {
	var dump []byte
	for size := 1 << 20; len(dump) == cap(dump) && size <= maxDumpBytes; size *= 4 {
		dump = make([]byte, size)
		dump = dump[:runtime.Stack(dump, true)]
	}
	for trace := range strings.SplitSeq(string(dump), "\n\n") {
		if !matches(trace) {
			continue
		}
		if lines := programLines(trace); len(lines) > 0 {
			return strings.Join(lines, ", called from ")
		}
	}
	return ""
}

// programLines returns the frames of a trace that Millrace has called into, innermost first. It leaves out the
// standard library's. In a deep stack it keeps the outermost frames, which are the program's rather than a library's.
func programLines(trace string) (frames []string) {
	lines := strings.Split(trace, "\n")
	for i := 1; i+1 < len(lines); i++ {
		place, isFrame := strings.CutPrefix(lines[i+1], "\t")
		arguments := strings.LastIndexByte(lines[i], '(')
		if !isFrame || arguments < 0 || strings.HasPrefix(lines[i], "created by ") {
			continue
		}
		function := lines[i][:arguments]
		if isMillrace(function) {
			break
		}
		if !isStandard(function) {
			place, _, _ = strings.Cut(place, " +0x")
			frames = append(frames, path.Base(function)+" ("+path.Base(place)+")")
		}
	}
	return frames[max(len(frames)-maxStackLines, 0):]
}

// isMillrace reports whether a function is part of the framework. Its examples and its external test packages are programs.
func isMillrace(function string) bool {
	if strings.HasPrefix(function, module+"/examples/") || strings.Contains(function, "_test.") {
		return false
	}
	return strings.HasPrefix(function, module+".") || strings.HasPrefix(function, module+"/")
}

// isStandard reports whether a function is of the standard library, whose paths begin without a domain. So may the program's.
func isStandard(function string) bool {
	first, _, nested := strings.Cut(function, "/")
	if !nested {
		first, _, _ = strings.Cut(first, ".")
	}
	own := []string{"main"}
	if info, ok := debug.ReadBuildInfo(); ok {
		root, _, _ := strings.Cut(info.Main.Path, "/")
		own = append(own, root)
	}
	return !strings.Contains(first, ".") && !slices.Contains(own, first)
}
