package aggfunc

import (
	"fmt"
	"regexp"
)

// FieldOrderMark precedes the fields of an accumulator that is stored as it lies in memory, in a Plan.Layout.
// A closing brace ends them.
const FieldOrderMark = "; in the order "

var fieldOrder = regexp.MustCompile(FieldOrderMark + `([^}]*)\}`)

// Reordered returns an error that names the change if two state layouts differ only in the order of
// such fields. Otherwise it returns nil.
func Reordered(stored, now string) error {
	if fieldOrder.ReplaceAllString(stored, "}") != fieldOrder.ReplaceAllString(now, "}") {
		return nil
	}
	was, is := fieldOrder.FindAllStringSubmatch(stored, -1), fieldOrder.FindAllStringSubmatch(now, -1)
	for i := range min(len(was), len(is)) {
		if was[i][1] != is[i][1] {
			return fmt.Errorf("the fields of an aggregate function's Acc were reordered from {%s} to {%s}, and its state holds them in the former order", was[i][1], is[i][1])
		}
	}
	return nil
}
