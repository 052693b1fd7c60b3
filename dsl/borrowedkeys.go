package dsl

import (
	"slices"
	"strings"
)

// borrowedKeys answers keys that users bring from SQL and other stream processors. A hint applies
// where one of the keys in beside is valid.
var borrowedKeys = []struct{ key, beside, hint string }{
	{"group_by", "by", "write by: [COLUMN, ...]"},
	{"group_by", "aggregate", "write aggregate: {by: [COLUMN, ...], compute: {n: count()}}"},
	{"having", "aggregate compute", "filter the results in a second operator: {from: NAME, filter: n > 10}"},
	{"sliding", "hopping fill aggregate", "an aggregate takes window: {hopping: {size: 10m, slide: 1m}}, or window: {last: 10m} for a result per row"},
	{"limit", "top ties fill", "the top operator keeps the first rows of an order: top: {rows: 10, order: [n desc]}"},
	{"interval", "slide", "write slide: 1m for the distance between windows"},
	{"interval", "tumbling window", "write window: {tumbling: 1m}"},
	{"interval", "within", "write within: 10m"},
	{"interval", "every", "write every: 1m"},
	{"interval", "aggregate", "an aggregate takes window: {tumbling: 1m}, and a join takes within: 10m"},
	{useKey, "sources from format", "remove the quotes; in quotes it is a name"},
	{"include", "sources from format", "write $use: 'FILE#KEY' for a value of another file"},
	{"kafka", "topic sources", "a source or sink takes topic: NAME; name the cluster with millrace run --brokers HOST:PORT"},
}

// borrowedKeyHint returns what to write for an unknown key where the keys in valid are accepted, or "".
func borrowedKeyHint(key string, valid []string) string {
	for _, b := range borrowedKeys {
		if b.key == key && slices.ContainsFunc(strings.Fields(b.beside), func(k string) bool { return slices.Contains(valid, k) }) {
			return b.hint
		}
	}
	return ""
}
