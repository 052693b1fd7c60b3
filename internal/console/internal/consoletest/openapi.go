package consoletest

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/console"
	"github.com/millrace/millrace/internal/console/internal/pipelines"
)

const documentURL = "http://localhost/v1/openapi.json"

// description is the OpenAPI document that the console serves.
type description struct {
	paths *http.ServeMux // finds a request's path template

	mu      sync.Mutex
	schemas *jsonschema.Compiler
}

var loadDescription = sync.OnceValues(func() (*description, error) {
	c, served := console.New(console.Options{}), httptest.NewRecorder()
	defer c.Close()
	c.ServeHTTP(served, httptest.NewRequest(http.MethodGet, documentURL, nil))
	doc, err := jsonschema.UnmarshalJSON(served.Body)
	if err != nil {
		return nil, fmt.Errorf("openapi.json: %w", err)
	}
	closeObjects(doc)
	d := &description{paths: http.NewServeMux(), schemas: jsonschema.NewCompiler()}
	for path := range doc.(map[string]any)["paths"].(map[string]any) {
		d.paths.Handle(path, http.NotFoundHandler())
	}
	d.schemas.AssertFormat()
	return d, d.schemas.AddResource(documentURL, doc)
})

// closeObjects makes undocumented fields an error. The document itself allows them, so that
// clients accept later versions.
func closeObjects(v any) {
	object, _ := v.(map[string]any)
	for _, child := range object {
		closeObjects(child)
	}
	if object["type"] == "object" && object["properties"] != nil {
		object["unevaluatedProperties"] = false
	}
}

func checkResponse(resp *http.Response, body []byte) error {
	contentType := resp.Header.Get("Content-Type")
	switch {
	case !strings.HasPrefix(resp.Request.URL.Path, "/v1/"):
		return nil
	case resp.StatusCode >= http.StatusTemporaryRedirect:
		return validate(body, "components", "responses", "Problem", "content", contentType, "schema")
	case contentType == "application/json":
		return check(resp.Request, body, strconv.Itoa(resp.StatusCode), "content", contentType, "schema")
	}
	return nil
}

// check validates data against a schema among the responses of r's operation.
func check(r *http.Request, data []byte, keys ...string) error {
	d, err := loadDescription()
	if err != nil {
		return err
	}
	_, path := d.paths.Handler(pipelines.FoldKey(r))
	return validate(data, append([]string{"paths", path, strings.ToLower(r.Method), "responses"}, keys...)...)
}

// validate checks data against the schema that keys lead to.
func validate(data []byte, keys ...string) error {
	d, err := loadDescription()
	if err != nil {
		return err
	}
	pointer := []string{documentURL + "#"}
	for _, key := range keys {
		pointer = append(pointer, url.PathEscape(strings.ReplaceAll(key, "/", "~1")))
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	schema, err := d.schemas.Compile(strings.Join(pointer, "/"))
	if err != nil {
		return err
	}
	v, err := jsonschema.UnmarshalJSON(bytes.NewReader(data))
	if err != nil {
		return err
	}
	return schema.Validate(v)
}
