package mysqlconn

import (
	"strings"
	"testing"
)

func TestContinues(t *testing.T) {
	for want, changes := range map[bool][]string{
		true: {"int>bigint", "int unsigned>bigint", "int(5)>int(3)", "decimal(5,2)>decimal(9,2)", "text>varchar(1)", "char(2)>text", "float>double",
			"enum('a','b')>enum('b','c','a')", "set('a','b')>set('a','c','b')", "binary(2)>blob"},
		false: {"bigint>int", "int unsigned>int", "int>bigint unsigned", "decimal(5,2)>decimal(9,3)", "text>char(9)", "double>float", "time>time(1)",
			"enum('a','b')>enum('a','B')", "set('a','b')>set('b','a')", "binary(2)>binary(3)", "datetime>timestamp", "text>json"},
	} {
		for _, change := range changes {
			if was, now, _ := strings.Cut(change, ">"); ParseType(was).Continues(ParseType(now)) != want {
				t.Errorf("%s: want %v", change, want)
			}
		}
	}
}

func TestLiteralsStayData(t *testing.T) {
	for _, kind := range kinds {
		if got := (Column{Type: Type{Kind: kind}}).Literal("1\n' OR TRUE"); strings.Contains(got, "TRUE") {
			t.Errorf("%s: %s", kind, got)
		}
	}
}
