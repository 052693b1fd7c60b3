//go:build unix

package protobuf

import (
	"strings"
	"testing"
)

const (
	customerSchema = `{"type": "object", "properties": {"name": {"type": "string"}}, "required": ["name"]}`
	eventSchema    = `{"title": "Event", "type": "object", "additionalProperties": false, "required": ["id"], "properties": {
		"id": {"type": "integer", "maximum": 10}, "at": {"type": "string", "format": "date-time"},
		"total": {"type": "number"}, "customer": {"$ref": "customer.json"}, "tags": {"type": "array", "items": {"type": "string"}}}}`
	fullEvent = `{"id": 1, "at": "2026-01-31T11:00:00+01:00", "total": 19.99, "customer": {"name": "Zoë"}, "tags": ["a"]}`
)

const events = `
pipeline: events
sources:
  events:
    topic: events
    format: json_schema
    schema:
      id: int64
      at: timestamp|null
      total: decimal(2)|null
      customer: {name: string|null}
      tags: [string]
`

func (n node) produceJSON(schema, framing string, rows ...string) {
	n.t.Helper()
	n.python([]string{"produce_json", "events", schema, customerSchema, framing}, rows...)
}

func TestWeReadPythonsJSON(t *testing.T) {
	n := start(t)
	n.produceJSON(eventSchema, "prefix", fullEvent)
	n.produceJSON(eventSchema, "header", `{"id": 2}`)
	n.creates("events", "format: json_schema", "id: int64", "total: float64|null")
	pipeline := strings.Replace(events, "json_schema", "{json_schema: {version: latest}}", 1) + "      shop: string\nsinks: {out: {from: events, topic: out}}"
	n.refuses(pipeline, "column shop cannot be read")

	n.produceJSON(strings.Replace(eventSchema, `"total":`, `"shop": {"type": "string", "default": "main"}, "total":`, 1), "prefix", `{"id": 3, "shop": "web"}`)
	n.Run(t, pipeline)
	n.await("out", nil,
		`{"id":1,"at":"2026-01-31T10:00:00Z","total":19.99,"customer":{"name":"Zoë"},"tags":["a"],"shop":"main"}`,
		`{"id":2,"at":null,"total":null,"customer":null,"tags":null,"shop":"main"}`,
		`{"id":3,"at":null,"total":null,"customer":null,"tags":null,"shop":"web"}`)
}

func TestPythonReadsOurJSON(t *testing.T) {
	n := start(t)
	n.produceJSON(eventSchema, "prefix", fullEvent, `{"id": 2}`)
	const sinks = `
sinks:
  derived: {from: ROWS, topic: derived, format: json_schema}
  existing: {from: events, topic: existing, format: {json_schema: {subject: events-value, version: 1}}}
`
	const (
		full  = `{"at":"2026-01-31T10:00:00Z","customer":{"name":"Zoë"},"id":1,"tags":["a"],"total":19.99}`
		nulls = `{"at":null,"customer":null,"id":2,"tags":null,"total":null}`
	)
	worker := n.Run(t, events+strings.Replace(sinks, "ROWS", "events", 1))
	n.pythonReads("consume_json existing", full, `{"id":2}`)
	n.pythonReads("consume_json derived", full, nulls)

	// The registry, which demands backward compatibility, accepts a sink that loses columns and gains one.
	worker.Kill()
	n.produceJSON(eventSchema, "prefix", `{"id": 3}`)
	edited := events + "operators: {slim: {from: events, map: {id: id, twice: id * 2}}}" + strings.Replace(sinks, "ROWS", "slim", 1)
	n.Run(t, edited)
	n.pythonReads("consume_json derived", full, nulls, `{"id":3,"twice":6}`)

	n.refuses(strings.Replace(edited, "id: id,", "id: string(id),", 1), "derived-value")
}
