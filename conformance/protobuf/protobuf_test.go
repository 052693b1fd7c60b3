//go:build unix

package protobuf

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

// shop is the file of client.py as Confluent's Java serializer registers it.
const shop = `syntax = "proto3";
package shop;

import "common.proto";
import "google/protobuf/timestamp.proto";
import "confluent/type/decimal.proto";

message Ping {
  int32 id = 1;
}
message Refund {}
message Order {
  int64 id = 1;
  .common.Customer customer = 2;
  .google.protobuf.Timestamp at = 3;
  .confluent.type.Decimal total = 4;
  repeated .shop.Order.TagsEntry tags = 5;
  repeated .shop.Order.Line lines = 6;
  .shop.Status status = 7;
  optional string gift_note = 8;

  message TagsEntry {
    option map_entry = true;
    string key = 1;
    sint32 value = 2;
  }
  message Line {
    fixed32 id = 2;
    repeated int32 sizes = 1;
  }
}
enum Status {
  NEW = 0;
  PAID = 1;
}`

// fullOrder is in Protobuf's JSON mapping. The total is -12.5.
const fullOrder = `{"id": 1, "customer": {"name": "Zoë"}, "at": "2026-01-31T10:00:00.123456789Z", "total": {"value": "gw==", "scale": 1},` +
	`"tags": {"b": -1, "a": 2}, "lines": [{"id": 7, "sizes": [1, -2]}, {}], "status": "PAID", "gift_note": ""}`

const orders = `
pipeline: orders
sources:
  orders:
    topic: orders
    format: protobuf
    schema:
      id: int64
      customer: {name: string|null}
      at: timestamp|null
      total: decimal(2)|null
      tags: json|null
      lines: [{id: int64, sizes: [int64]}]
      status: string|null
      gift_note: string|null
`

func (n node) produceProtobuf(message, version, framing string, rows ...string) {
	n.t.Helper()
	n.python([]string{"produce_protobuf", "orders", message, version, framing}, rows...)
}

func TestWeReadPythonsProtobuf(t *testing.T) {
	n := start(t)
	const (
		full = `{"id":1,"customer":{"name":"Zoë"},"at":"2026-01-31T10:00:00.123456Z","total":-12.50,"tags":{"a":2,"b":-1},` +
			`"lines":[{"id":7,"sizes":[1,-2]},{"id":0,"sizes":[]}],"status":"PAID","gift_note":"","coupon":null}`
		empty   = `{"id":0,"customer":null,"at":null,"total":null,"tags":{},"lines":[],"status":"NEW","gift_note":null,"coupon":null}`
		nothing = `,"customer":null,"at":null,"total":null,"tags":null,"lines":null,"status":null,"gift_note":null,"coupon":null}`
	)
	var want []string
	for _, framing := range []string{"prefix", "header"} {
		n.produceProtobuf("shop.Order", "1", framing, fullOrder, `{}`, `{"status": 9}`)
		n.produceProtobuf("shop.Ping", "1", framing, `{"id": 2}`)
		n.produceProtobuf("shop.Order.Line", "1", framing, `{"id": 3}`)
		want = append(want, full, empty, strings.Replace(empty, "NEW", "9", 1), `{"id":2`+nothing, `{"id":3`+nothing)
	}
	pipeline := orders + "      coupon: string|null\nsinks: {out: {from: orders, topic: out}}"
	n.refuses(pipeline, "column coupon cannot be read from every version of subject orders-value")

	n.produceProtobuf("shop.Order", "2", "prefix", `{"coupon": "x"}`)
	n.Run(t, pipeline)
	n.await("out", nil, append(want, strings.Replace(empty, `"coupon":null`, `"coupon":"x"`, 1))...)
}

func TestJavasTextAndPythonsDescriptorHaveOneID(t *testing.T) {
	n := start(t)
	n.produceProtobuf("shop.Order", "1", "prefix", fullOrder)
	id := n.post("/subjects/other/versions", map[string]any{
		"schemaType": "PROTOBUF", "schema": shop,
		"references": []any{map[string]any{"name": "common.proto", "subject": "common.proto", "version": 1}},
	})
	if record := n.consume("orders", "--format", "%s"); len(record) < 5 || int(record[4]) != id {
		t.Errorf("the text has ID %d, and Python wrote %q", id, record)
	}
	n.creates("orders", "format: protobuf", "total: decimal(1)|null", `tags: {"*": int32}`, "gift_note: string|null")
}

func TestPythonReadsOurProtobuf(t *testing.T) {
	n := start(t)
	n.produceProtobuf("shop.Order", "1", "prefix", fullOrder, `{}`)
	const sinks = `
sinks:
  derived: {from: ROWS, topic: {name: derived, key_format: protobuf}, key: id, format: protobuf}
  existing: {from: orders, topic: existing, format: {protobuf: {subject: orders-value, version: 1, message: Order}}}
`
	const full = `{"at":"2026-01-31T10:00:00.123456Z","customer":{"name":"Zoë"},"gift_note":"","id":"1","lines":[{"id":LINE,"sizes":[SIZES]},{}],"status":"PAID","tags":TAGS,"total":"-12.50"}`
	derived := strings.NewReplacer("LINE", `"7"`, "SIZES", `"1","-2"`, "TAGS", `"{\"a\":2,\"b\":-1}"`).Replace(full)
	existing := strings.NewReplacer("LINE", "7", "SIZES", "1,-2", "TAGS", `{"a":2,"b":-1}`).Replace(full)
	worker := n.Run(t, orders+strings.Replace(sinks, "ROWS", "orders", 1))
	n.pythonReads("consume_protobuf existing shop.Order 1", existing, `{}`)
	n.pythonReads("consume_protobuf derived derived-value 1", derived, `{"status":"NEW","tags":"{}"}`)
	n.pythonReads("consume_protobuf derived derived-key 1", `{"id":"1"}`, `{}`)

	// The sink loses most columns and gains two. Consumers of either version read all records.
	worker.Kill()
	n.produceProtobuf("shop.Order", "1", "prefix", `{"id": 5, "status": "PAID"}`)
	edited := orders + "operators: {slim: {from: orders, map: {twice: id * 2, due: 'date(1969, 12, id + 1)', status: status, id: id}}}" + strings.Replace(sinks, "ROWS", "slim", 1)
	n.Run(t, edited)
	n.pythonReads("consume_protobuf derived derived-value 1", derived, `{"status":"NEW","tags":"{}"}`, `{"id":"5","status":"PAID"}`)
	n.pythonReads("consume_protobuf derived derived-value 2", `{"id":"1","status":"PAID"}`, `{"status":"NEW"}`,
		`{"due":{"day":6,"month":12,"year":1969},"id":"5","status":"PAID","twice":"10"}`)

	n.refuses(strings.Replace(edited, "status: status", "status: 0.5", 1), "FIELD_SCALAR_KIND_CHANGED")
}

func TestProduceConsumeAndErrorRows(t *testing.T) {
	n := start(t)
	n.produceProtobuf("shop.Order", "1", "header", fullOrder)
	n.await("orders", []string{"--decode"}, `{"id":1,"customer":{"name":"Zoë"},"at":"2026-01-31T10:00:00.123456789Z","total":-12.5,"tags":{"a":2,"b":-1},`+
		`"lines":[{"id":7,"sizes":[1,-2]},{"id":0,"sizes":[]}],"status":"PAID","gift_note":""}`)

	file := rig.WriteFile(t, "pay.proto", `syntax = "proto3"; import "confluent/type/decimal.proto"; message Pay { confluent.type.Decimal total = 1; }`)
	produce := func(lines string, flags ...string) {
		cmd := exec.Command(rig.Program(t), append([]string{"produce", "pay", "--brokers", n.Brokers}, flags...)...)
		cmd.Stdin = strings.NewReader(lines)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("produce: %v\n%s", err, out)
		}
	}
	produce(`{"total": 1.005}`+"\n"+`{"total": -2.5}`, "--schema", file)
	n.pythonReads("consume_protobuf pay pay-value 1", `{"total":"1.005"}`, `{"total":"-2.5"}`)

	produce("\x00\x00\x00\x07\x07\x00\nplain")
	n.Run(t, `
pipeline: pay
sources: {pay: {topic: pay, format: protobuf, schema: {total: decimal(2)}}}
sinks:
  out: {from: pay, topic: out}
  errors: {from: errors, topic: errors}
`)
	n.await("out", nil, `{"total":-2.50}`)
	rig.Until(t, func() error {
		rows := n.consume("errors")
		for _, want := range []string{"field total: 1.005 has more digits after the point", "the registry has no such schema", "names no schema"} {
			if !strings.Contains(rows, want) {
				return fmt.Errorf("no %q in the error rows\n%s", want, rows)
			}
		}
		return nil
	})
}
