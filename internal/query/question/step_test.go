package question_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/query/question"
)

func TestAdviceIsForParameters(t *testing.T) {
	for parameters, want := range map[string]string{
		"where=count() > 1":         "belongs in compute, as in",
		"select=sum(qty)":           "belongs in compute, as in",
		"select=max(qty)":           "belongs in compute, as in",
		"order=count_distinct(qty)": "belongs in compute, as in",
		"select=now()":              "set from to a duration ago",
		"by=t: now()":               "set from to a duration ago",
		"compute=max(now())":        "set from to a duration ago",
		"by=tags":                   "group by a value from it",
		"by=city&order=qty":         "only the columns of by, window and compute: city, count",
		"where=city == Lima":        "(text needs quotes)",
		"window=1M":                 "write mo for months",
		"compute=sum(qty) ?? NULL":  "write nil",
		`compute=max("qty")`:        "in quotes, qty is text",
		"by=1":                      "the same for every row",
	} {
		if _, err := plan(t, sales, parameters); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s gives %v, want %s", parameters, err, want)
		}
	}
}

// A column that was named like a phrase of some hint brought up the advice for that other error.
func TestNamesDoNotChooseTheAdvice(t *testing.T) {
	for _, name := range []string{"compute of an aggregate", "with map first"} {
		_, err := plan(t, name+": int64", `select=$env["x; y"]`)
		fault, ok := errors.AsType[*question.Error](err)
		if !ok || fault.Fact != `unknown column "x; y"` || fault.Message != fault.Fact+"; the columns are "+name || diagnosis.Of(err).Name != "x; y" {
			t.Errorf("beside %s: %#v", name, err)
		}
	}
}
