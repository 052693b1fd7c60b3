package lake

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
)

// The values in the folder of rows that have null or the empty text.
const (
	nullFolder      = "__HIVE_DEFAULT_PARTITION__"
	flinkNullFolder = "__DEFAULT_PARTITION__"
)

// escapedBytes are those that Hive escapes, beside control characters, and those that Windows forbids.
const escapedBytes = "\"#%'*/:=?\\\x7f{[]^<>|"

// appendEscaped appends a value as a part of a folder's name, whatever it holds.
func appendEscaped(dst []byte, value string) []byte {
	likeNull := value == nullFolder || value == flinkNullFolder || strings.EqualFold(value, "null") // to some reader
	for i := range len(value) {
		c := value[i]
		trimmed := i == len(value)-1 && (c == ' ' || c == '.') // by Windows
		if c < ' ' || strings.IndexByte(escapedBytes, c) >= 0 || i == 0 && likeNull || trimmed {
			dst = fmt.Appendf(dst, "%%%02X", c)
		} else {
			dst = append(dst, c)
		}
	}
	return dst
}

// folderValue is a folder of the form name=value.
type folderValue struct {
	name, value string
	raw         string // the value as it is spelled
	end         int    // of the folder in the key
}

// isNull reports whether the value stands for null in a column. Writers disagree on the spelling, but only those
// that no text would have mean null in a column of text.
func (v folderValue) isNull(t columnar.Type) bool {
	if t.Kind == columnar.String {
		return v.raw == nullFolder || v.raw == flinkNullFolder && t.Nullable
	}
	return v.raw == nullFolder || v.raw == flinkNullFolder || v.raw == "" || strings.EqualFold(v.raw, "null")
}

// folderValues returns those in a key, from the outermost. Of two with the same name the inner one counts.
func folderValues(key string) (values []folderValue) {
	folders, end := strings.Split(key, "/"), 0
	for _, folder := range folders[:len(folders)-1] {
		end += len(folder) + 1
		name, value, ok := strings.Cut(folder, "=")
		if !ok || name == "" {
			continue
		}
		v := folderValue{unescape(name), unescape(value), value, end}
		if i := slices.IndexFunc(values, func(outer folderValue) bool { return outer.name == v.name }); i >= 0 {
			values[i] = v
		} else {
			values = append(values, v)
		}
	}
	return values
}

// unescape leaves text alone whose writer has not escaped it.
func unescape(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text
}
