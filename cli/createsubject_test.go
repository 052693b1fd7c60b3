package cli

import "testing"

// Older records got null where the schema has a default, maps became text, and two types of event looked alike.
func TestCreateFromASubject(t *testing.T) {
	t.Parallel()
	brokers, _ := withRegistry(t, "")
	produce := func(topic, row, schema string, flags ...string) {
		t.Helper()
		millrace(t, row, append([]string{"produce", topic, "-b", brokers, "--schema", file(t, "s.avsc", schema)}, flags...)...).want(t, 0)
	}
	create := func(topic string) outcome { return millrace(t, "", "create", topic, "-b", brokers, "--out", "-") }

	const labels = `{"name": "labels", "type": {"type": "map", "values": ["null", "string"]}}`
	first, second := avroRecord(labels), avroRecord(labels+`, {"name": "tier", "type": "string", "default": "free"}`)
	produce("orders", `{"labels":{}}`, first)
	produce("orders", `{"labels":{"a":{"string":"x"}},"tier":"gold"}`, second)
	produce("orders", `{"labels":{}}`, first)
	made := create("orders")
	made.want(t, 0, "version: latest", `labels: {"*": string|null}`, "tier: string")
	millrace(t, "", "lint", "--connect", file(t, "p.yaml", made.stdout), "-b", brokers).want(t, 0, "is valid")
	produce("orders", "", avroRecord(labels+`, {"name": "unused", "type": "int", "default": 0}`))
	create("orders").want(t, 0, "version: 2")

	const cents = `{"name": "cents", "type": "long"}`
	produce("events", `{"cents":7}`, `{"type": "record", "name": "Charged", "fields": [`+cents+`, {"name": "card", "type": "string", "default": ""}]}`, "--subject", "Charged")
	produce("events", `{"cents":7}`, `{"type": "record", "name": "Refunded", "fields": [`+cents+`]}`, "--subject", "Refunded")
	create("events").want(t, 0, "__type: string\n", "cents: int64\n", "card: string|null\n")
}
