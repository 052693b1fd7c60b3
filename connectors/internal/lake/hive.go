package lake

import (
	"fmt"
	"net/url"
	"strings"
)

// nullFolder is the value in the folder of rows that have null.
const nullFolder = "__HIVE_DEFAULT_PARTITION__"

// escapedBytes are those that Hive escapes, beside control characters, and those that Windows forbids.
const escapedBytes = "\"#%'*/:=?\\\x7f{[]^<>|"

// appendEscaped appends a value as a part of a folder's name, whatever it holds.
func appendEscaped(dst []byte, value string) []byte {
	likeNull := value == nullFolder || strings.EqualFold(value, "null") // DuckDB reads both as null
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
	null        bool
}

// folderValues returns those in a key, from the outermost. Of two with the same name the inner one counts.
func folderValues(key string) (values []folderValue) {
	folders := strings.Split(key, "/")
next:
	for _, folder := range folders[:len(folders)-1] {
		name, value, ok := strings.Cut(folder, "=")
		if !ok || name == "" {
			continue
		}
		v := folderValue{unescape(name), unescape(value), value == nullFolder}
		for i := range values {
			if values[i].name == v.name {
				values[i] = v
				continue next
			}
		}
		values = append(values, v)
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
