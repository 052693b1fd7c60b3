package codec

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/text/jsonscan"
)

// PostgreSQL stores large values apart from their rows (TOAST), and leaves them out of an update that
// does not change them. Debezium writes a placeholder instead, in a form that fits the column's type.
const placeholder = "__debezium_unavailable_value"

// placeholders are those forms as JSON, without spaces.
var placeholders = func() []string {
	var all []string
	for _, text := range []string{placeholder, base64.StdEncoding.EncodeToString([]byte(placeholder)), hex.EncodeToString([]byte(placeholder))} {
		all = append(all, `"`+text+`"`, `["`+text+`"]`)
	}
	hstore := fmt.Sprintf(`{%q:%[1]q}`, placeholder)
	return append(all, hstore, fmt.Sprintf("%q", hstore),
		strings.ReplaceAll(fmt.Sprint([]byte(placeholder)), " ", ","), // arrays of integers and dates
		`["b68a35a7-17ad-35b3-af2a-ae46edb4545a"]`,                    // of UUIDs: the one of version 3 with that name
	)
}()

// placeholderAt returns the index after a placeholder at p, or 0 if the value is none.
func placeholderAt(v []byte, p int) int {
	isString := v[p] == '"'
	switch {
	case len(v)-p < len(placeholder):
		return 0
	case isString && v[p+1] != '_' && v[p+1] != 'X' && v[p+1] != '5' && v[p+1] != '{', !isString && v[p] != '[' && v[p] != '{':
		return 0
	}
	for _, form := range placeholders {
		i := 0
		end := p
		inString := false
		for ; i < len(form) && end < len(v) && v[end] == form[i]; i++ {
			inString = isString || inString != (form[i] == '"')
			end++
			if !inString && i+1 < len(form) {
				end = jsonscan.SkipSpace(v, end)
			}
		}
		if i == len(form) {
			return end
		}
	}
	return 0
}
