package mqtt

import (
	"math"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/millrace/millrace/operators/spec"
)

// sharePrefix begins a shared subscription, $share/GROUP/FILTER.
const sharePrefix = "$share/"

// filter is a parsed topic filter.
type filter struct {
	group  string // of a shared subscription
	levels []string
}

// planFilters returns filters of which no two match the same topic, since a broker may send a message once
// for each subscription that it matches. It drops a filter that another covers, and refuses other overlaps.
func planFilters(topics spec.Value) (texts []string, err error) {
	var all []filter
	for _, name := range topics.Names {
		if !isFilter(name.Text) {
			e := spec.Errorf(name.Pos, "type-mismatch", "%q is not a topic filter", name.Show())
			e.Hint = "+ must be a whole level, and # the last one"
			return nil, e
		}
		all = append(all, parseFilter(name.Text))
	}
	if len(all) == 0 {
		return nil, spec.Errorf(topics.Pos, "missing-key", "topics needs at least one filter")
	}
	var kept []int
	for i, name := range topics.Names {
		if isCovered(all, i) {
			continue
		}
		if at := slices.IndexFunc(kept, func(k int) bool { return all[k].overlaps(all[i]) }); at >= 0 {
			e := spec.Errorf(name.Pos, "range", "some topics match both %q and %q, so their messages could arrive twice", topics.Names[kept[at]].Show(), name.Show())
			e.Hint = "write filters that do not overlap, or one that covers both and a `filter` on the record's topic"
			return nil, e
		}
		kept, texts = append(kept, i), append(texts, name.Text)
	}
	return texts, nil
}

func isFilter(text string) bool {
	levels := strings.Split(text, "/")
	for i, level := range levels {
		if strings.ContainsAny(level, "+#\x00") && level != "+" && (level != "#" || i < len(levels)-1) {
			return false
		}
	}
	return text != "" && len(text) <= math.MaxUint16 && utf8.ValidString(text)
}

func parseFilter(text string) (f filter) {
	if shared, ok := strings.CutPrefix(text, sharePrefix); ok {
		f.group, text, _ = strings.Cut(shared, "/")
	}
	f.levels = strings.Split(text, "/")
	return f
}

// isCovered reports whether another filter makes all[i] redundant. Of equal filters, the first stays.
func isCovered(all []filter, i int) bool {
	for k, other := range all {
		if other.covers(all[i]) && (k < i || !all[i].covers(other)) {
			return true
		}
	}
	return false
}

// covers reports whether f receives every message that g does.
func (f filter) covers(g filter) bool {
	if f.group != g.group || f.reserved() != g.reserved() {
		return false
	}
	for i, level := range f.levels {
		switch {
		case level == "#":
			return true
		case i == len(g.levels) || g.levels[i] == "#" || level != "+" && level != g.levels[i]:
			return false
		}
	}
	return len(f.levels) == len(g.levels)
}

// overlaps reports whether some topic matches both filters.
func (f filter) overlaps(g filter) bool {
	if f.reserved() != g.reserved() {
		return false
	}
	a, b := f.levels, g.levels
	for len(a) > 0 && len(b) > 0 && a[0] != "#" && b[0] != "#" {
		if a[0] != b[0] && a[0] != "+" && b[0] != "+" {
			return false
		}
		a, b = a[1:], b[1:]
	}
	return len(a)+len(b) == 0 || len(a) > 0 && a[0] == "#" || len(b) > 0 && b[0] == "#" // a/# also matches a
}

// reserved reports whether f is for topics such as $SYS, which a leading wildcard does not match.
func (f filter) reserved() bool { return strings.HasPrefix(f.levels[0], "$") }
