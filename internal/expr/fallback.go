package expr

import (
	"slices"
	"strings"
)

// released names the built-in functions that were there before a program could register its own.
// Their names are reserved. Every other built-in is a fallback: it yields to a program's function of
// the same name, so that a release breaks no program by adding one. This list never grows.
var released = strings.Fields(`
	abs all any bool bytes ceil coalesce concat count day decimal duration filter find first float floor
	format_number format_time fromJSON from_unix hasPrefix hasSuffix hash hour idiv indexOf int is_nan join
	json last lastIndexOf len lower map max mean median min minute month none now one parse_time
	regex_extract regex_match repeat replace reverse round second sort split sqrt string substr sum
	timestamp trim trimPrefix trimSuffix truncate uniq unix upper weekday year`)

func isFallback(name string) bool { return !slices.Contains(released, name) }
