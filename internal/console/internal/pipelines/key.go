package pipelines

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/console/internal/api"
)

// escapedKey indexes a request's context.
type escapedKey struct{}

// FoldKey returns r with the key in its path, if it has one, moved to its context. A key can span
// segments, and http.ServeMux would redirect those that are empty, "." or ".." to another key or to
// a scan.
func FoldKey(r *http.Request) *http.Request {
	// EscapedPath alone turns %2F into a slash if the client left another character unescaped.
	parts := strings.SplitN(cmp.Or(r.URL.RawPath, r.URL.EscapedPath()), "/", 7)
	if len(parts) < 7 || parts[1] != "v1" || parts[2] != "pipelines" || parts[4] != "tables" {
		return r
	}
	folded := *r.URL
	folded.RawPath = strings.Join(parts[:6], "/") + "/KEY"
	folded.Path = unescape(folded.RawPath)
	r = r.WithContext(context.WithValue(r.Context(), escapedKey{}, parts[6]))
	r.URL = &folded
	return r
}

// keyInPath returns the key that FoldKey has moved, with a value per segment. The slashes in a key
// of one column need no escaping.
func keyInPath(ctx context.Context, columns int) (key []engine.KeyValue) {
	escaped, _ := ctx.Value(escapedKey{}).(string)
	switch {
	case columns == 0 && escaped == "":
		return nil
	case columns == 1:
		return []engine.KeyValue{{Text: unescape(escaped)}}
	}
	for segment := range strings.SplitSeq(escaped, "/") {
		key = append(key, engine.KeyValue{Text: unescape(segment)})
	}
	return key
}

// unescape decodes part of a path, which package http has already checked.
func unescape(s string) string {
	text, _ := url.PathUnescape(s)
	return text
}

// keyInJSON parses an array with a value per column. Numbers keep their digits.
func keyInJSON(text string) ([]engine.KeyValue, error) {
	invalid := api.Codef(http.StatusBadRequest, "invalid_key",
		`key is %.100q: use a JSON array with a string, number, boolean or null for each key column, such as ["Lima",7]`, text)
	var values []json.RawMessage
	if json.Unmarshal([]byte(text), &values) != nil || values == nil {
		return nil, invalid
	}
	key := make([]engine.KeyValue, len(values))
	for i, v := range values {
		switch v[0] {
		case '[', '{':
			return nil, invalid
		case 'n':
			key[i].Null = true
		case '"':
			_ = json.Unmarshal(v, &key[i].Text) // it was parsed above
		default:
			key[i].Text = string(v)
		}
	}
	return key, nil
}
