package registry

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/registry/internal/catalog"
	"github.com/millrace/millrace/internal/registry/internal/store"
)

// maxRequest leaves room for the escapes in the largest schema.
const maxRequest = 4 * catalog.MaxSchemaBytes

// operation is a route of the API. Those that anyone can call check rights themselves, or reveal nothing.
type operation struct {
	needs right
	run   func(*call) (any, error)
}

var operations = map[string]operation{
	"/":                  {anyone, (*call).unknown},
	"GET /{$}":           {anyone, constant(struct{}{})},
	"GET /contexts":      {anyone, constant([]string{"."})},
	"GET /schemas/types": {anyone, constant(catalog.Types)},

	"GET /schemas":                   {anyone, (*call).listSchemas},
	"GET /schemas/ids/{id}":          {anyone, (*call).getSchema},
	"GET /schemas/ids/{id}/schema":   {anyone, textOf((*call).getSchema)},
	"GET /schemas/ids/{id}/subjects": {anyone, (*call).subjectsOfSchema},
	"GET /schemas/ids/{id}/versions": {anyone, (*call).versionsOfSchema},
	"GET /schemas/guids/{guid}":      {anyone, (*call).getSchema},

	"GET /subjects":                                             {anyone, (*call).listSubjects},
	"POST /subjects/{subject}":                                  {toRead, (*call).lookUp},
	"DELETE /subjects/{subject}":                                {toDelete, (*call).deleteSubject},
	"GET /subjects/{subject}/versions":                          {toRead, (*call).listVersions},
	"POST /subjects/{subject}/versions":                         {toRegister, (*call).register},
	"GET /subjects/{subject}/versions/{version}":                {toRead, (*call).getVersion},
	"DELETE /subjects/{subject}/versions/{version}":             {toDelete, (*call).deleteVersion},
	"GET /subjects/{subject}/versions/{version}/schema":         {toRead, textOf((*call).getVersion)},
	"GET /subjects/{subject}/versions/{version}/referencedby":   {toRead, (*call).referencedBy},
	"POST /compatibility/subjects/{subject}/versions":           {toRead, (*call).checkCompatibility},
	"POST /compatibility/subjects/{subject}/versions/{version}": {toRead, (*call).checkCompatibility},

	"GET /config":              {anyone, (*call).getLevel},
	"PUT /config":              {toConfigure, (*call).setLevel},
	"DELETE /config":           {toConfigure, (*call).unsetLevel},
	"GET /config/{subject}":    {toRead, (*call).getLevel},
	"PUT /config/{subject}":    {toConfigure, (*call).setLevel},
	"DELETE /config/{subject}": {toConfigure, (*call).unsetLevel},
	"GET /mode":                {anyone, (*call).getMode},
	"PUT /mode":                {toConfigure, (*call).setMode},
	"DELETE /mode":             {toConfigure, (*call).unsetMode},
	"GET /mode/{subject}":      {toRead, (*call).getMode},
	"PUT /mode/{subject}":      {toConfigure, (*call).setMode},
	"DELETE /mode/{subject}":   {toConfigure, (*call).unsetMode},
}

func constant(result any) func(*call) (any, error) {
	return func(*call) (any, error) { return result, nil }
}

// textOf reduces an operation that returns a schema to the schema's text.
func textOf(run func(*call) (any, error)) func(*call) (any, error) {
	return func(c *call) (any, error) {
		result, err := run(c)
		s, _ := result.(catalog.Schema)
		return rawText(s.Text), err
	}
}

// call is one request of an admitted caller.
type call struct {
	*http.Request
	store   *store.Store
	rights  *rights
	subject string // from the path, or ""
}

// unknown answers in JSON. Confluent's clients ask for /associations first, and need that to go on.
func (c *call) unknown() (any, error) {
	return nil, catalog.Errorf(http.StatusNotFound, "This registry does not serve %.20s %.200s", c.Method, c.URL.Path)
}

func (c *call) read() (*catalog.Catalog, error) { return c.store.Read(c.Context()) }

// flag returns a boolean of the query. Python spells it True.
func (c *call) flag(name string) bool { return strings.EqualFold(c.URL.Query().Get(name), "true") }

// version returns the version in the path, or 0 if it has none.
func (c *call) version() (int, error) {
	text := c.PathValue("version")
	switch n, err := strconv.ParseInt(text, 10, 32); {
	case text == "":
		return 0, nil
	case text == "latest" || n == catalog.Latest:
		return catalog.Latest, nil
	case err == nil && n > 0:
		return int(n), nil
	}
	return 0, catalog.Errorf(catalog.InvalidVersion, "Invalid version %.40q: use a number from 1, or latest", text)
}

// decode reads the request's body.
func (c *call) decode(v any) error {
	body, err := io.ReadAll(http.MaxBytesReader(nil, c.Body, maxRequest))
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return catalog.Errorf(catalog.TooLarge, "The request exceeds %d MiB", maxRequest>>20)
	}
	if err = cmp.Or(err, json.Unmarshal(body, v)); err != nil {
		return catalog.Errorf(http.StatusBadRequest, "The body is not the JSON object that this request takes: %v", err)
	}
	return nil
}

// page returns the part of a list that the query's offset and limit select.
func page[T any](c *call, all []T) []T {
	offset, _ := strconv.Atoi(c.URL.Query().Get("offset"))
	all = all[min(max(offset, 0), len(all)):]
	if limit, _ := strconv.Atoi(c.URL.Query().Get("limit")); limit > 0 {
		all = all[:min(limit, len(all))]
	}
	return append([]T{}, all...) // never null
}

// present returns a schema in the format that the query asks for.
func (c *call) present(in *catalog.Catalog, s catalog.Schema) (catalog.Schema, error) {
	if c.URL.Query().Get("format") == "serialized" {
		return in.Serialized(s)
	}
	return s, nil
}
