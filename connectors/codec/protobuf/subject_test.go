package protobuf

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/millrace/millrace/connectors/codec"
)

// A producer renamed a field, and its column was null from then on, without a word.
func TestAColumnFollowsItsNumberThroughTheVersions(t *testing.T) {
	const first = "int64 amount = 2; N n = 3; message N { int64 a = 1; }"
	for _, c := range []struct {
		later                         []string // versions, which appear while the pipeline runs
		columns, record, row, warning string
	}{
		{[]string{"int64 cents = 2;"}, "{amount: int64}", "cents: 7", `{"amount":7}`, ""},
		{[]string{"int64 cents = 2;", "int64 total = 2;"}, "{cents: int64}", "total: 7", `{"cents":7}`, ""},
		{[]string{"N m = 3; message N { int64 b = 1; }"}, "{n: {a: int64}}", "m {b: 7}", `{"n":{"a":7}}`, ""},
		{[]string{"int64 cents = 2;"}, "{amount: int64|null, cents: int64|null}", "cents: 7", `{"amount":null,"cents":7}`, "no field for amount"},
		{[]string{"int64 cents = 4;"}, "{amount: int64|null}", "cents: 7", `{"amount":null}`, "schema 2 (M) has no field for amount"},
		{[]string{"", "int64 age = 2;"}, "{amount: int64|null}", "age: 7", `{"amount":null}`, "schema 3 (M) has no field for amount"},
	} {
		tp := newTopic(t)
		d := tp.decoder(c.columns, nil)
		s := tp.add("message M {" + first + "}")
		for _, fields := range c.later {
			s = tp.add("message M {" + fields + "}")
		}
		for _, warning := range []string{c.warning, ""} {
			check(t, c, rowOf(d, framed(s, payload(s, "", c.record))), c.row)
			check(t, c, codec.Warning(d), warning)
		}
	}
}

func TestCheckWarnsOfAColumnThatTheLatestVersionLacks(t *testing.T) {
	tp := newTopic(t)
	tp.add("message M { int64 a = 1; int64 b = 2; }")
	tp.add("message M { int64 renamed = 1; }")
	var logged bytes.Buffer
	env := tp.env()
	env.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	must(0, codec.Check(t.Context(), tp.decoder("{a: int64, b: int64|null}", nil), env))
	check(t, "the warning", logged.String(), "version 2 of subject t-value has no field for b, so")
}

// Several types of event in one topic could not be told apart.
func TestTheTypeColumnNamesTheMessage(t *testing.T) {
	tp := newTopic(t)
	s := tp.add("package shop; message Charged { int64 cents = 1; } message Refunded { int64 cents = 1; string reason = 2; }")
	d := tp.decoder("{__type: string, cents: int64, reason: string|null}", nil)
	check(t, "a charge", rowOf(d, framed(s, []byte("\x08\x07"))), `{"__type":"shop.Charged","cents":7,"reason":null}`)
	check(t, "a refund", rowOf(d, append(codec.AppendFrame(nil, s.ID), "\x02\x02\x08\x07"...)), `{"__type":"shop.Refunded","cents":7,"reason":""}`)
	check(t, "the warning", codec.Warning(d), "")
}
