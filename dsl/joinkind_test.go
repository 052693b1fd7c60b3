package dsl_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
)

const joinKindFile = `pipeline: p
sources:
  orders: {topic: orders, schema: {id: int64, at: timestamp}%s}
  users: {%s, schema: {id: int64, name: string}, table: id}
operators:
  names: {from: users, aggregate: {by: [id], compute: {name: max(name)}}}
  named: {%s}
sinks:
  out: {from: named, topic: named}
  names: {from: names, topic: names}
`

// The shortest join of two topics matched 0 of 20 rows if its table was behind, and nothing had asked.
func TestAJoinWithAChangingTableStatesItsKind(t *testing.T) {
	const (
		timed    = ", event_time: {field: at, out_of_order: 1s}"
		topic    = "topic: users"
		source   = "from: {left: orders, right: users}, join: {on: id"
		computed = "from: {left: orders, right: names}, join: {on: id"
	)
	asked := []string{"regular: true", "lookup: true", "[join-kind]"}
	for _, c := range []struct {
		stream, table, join string
		want                []string
	}{
		{"", topic, source + "}", asked},
		{timed, topic, computed + "}", asked},
		{"", topic, "from: {left: users, right: orders}, join: {on: id}", asked},
		{"", "file: users.csv", source + "}", nil},
		{"", "file: users.csv", computed + "}", nil},
		{"", "topic: {name: users, end: latest}", source + "}", nil},
		{timed, topic, source + ", lookup: true}", nil},
		{timed, topic, "sql: SELECT name FROM orders JOIN users FOR SYSTEM_TIME AS OF proctime() USING (id)", nil},
		{"", topic, "sql: SELECT name FROM orders JOIN users FOR SYSTEM_TIME AS OF proctime() USING (id)", nil},
		{"", topic, source + ", lookup: true, regular: true}", []string{"either lookup or regular"}},
		{"", topic, "from: {left: users, right: names}, join: {on: id, lookup: true}", []string{"a stream and a table"}},
	} {
		checkRefusal(t, fmt.Sprintf(joinKindFile, c.stream, c.table, c.join), c.want)
	}
}

func TestEachRemedyOfAJoinsKindIsAccepted(t *testing.T) {
	const join = "from: {left: orders, right: users}, join: {on: id%s}"
	for _, at := range []string{"timestamp", "string"} {
		file := strings.Replace(joinKindFile, "timestamp", at, 1)
		_, err := dsl.Parse("p.yaml", fmt.Appendf(nil, file, "", "topic: users", fmt.Sprintf(join, "")), dsl.Catalog{})
		lines := regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(fmt.Sprint(err), -1)
		if len(lines) != 4 {
			t.Fatalf("got %v, want four lines to add", err)
		}
		for _, line := range lines[:2] {
			checkRefusal(t, fmt.Sprintf(file, "", "topic: users", fmt.Sprintf(join, ", "+line[1])), nil)
		}
		checkRefusal(t, fmt.Sprintf(file, ", "+lines[2][1], "topic: users, "+lines[3][1], fmt.Sprintf(join, "")), nil)
	}
}
