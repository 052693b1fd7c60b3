package question_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/query/question"
	_ "github.com/millrace/millrace/operators/builtin"
	"github.com/millrace/millrace/operators/columnar"
)

func TestCheck(t *testing.T) {
	schema, err := columnar.ParseSchema("city: string, Unit price: int64, user: {id: int64}, window_start: timestamp")
	if err != nil {
		t.Fatal(err)
	}
	for parameters, want := range map[string]string{
		"where=":                       "city|Unit price|user.id|window_start.",
		"by=city,Unit price&window=1h": "window_start|city|Unit price|count.",
		"compute=m: round(avg(user.id), 2),count()":         "m|count().",
		"select=record_key,p: Unit price&order=p desc,city": "record_key|p.",
		`select=user,s: "a,${HOME}"`:                        "user.id|s.",
		"by=city,ctiy":                                      "by: unknown column \"ctiy\"; did you mean city?\n  city,ctiy\n       ^",
		"compute=count(*)":                                  "write count()",
		"compute=count() as n":                              "write n: count()",
		"compute=n: count(),n: count()":                     `"n"`,
		"wher=1":                                            "did you mean where?",
		"where=true&where=false":                            "where: it is given twice",
		"having=true":                                       "having: it filters groups",
		"window=soon":                                       "window: ",
		"from=20260131":                                     "is not a time",
		"from=2026-01-02&to=2026-01-01&zone=Asia/Tokyo":     "2025-12-31T15:00:00Z is before",
		"time=city":                                         "string, not a time",
		"order=user":                                        "have no order",
		"limit=-1":                                          "not a number of rows",
		"schema=price: flaot64":                             "did you mean float64?",
	} {
		values, _ := url.ParseQuery(parameters)
		q, err := question.ParseValues(values)
		var answer *columnar.Schema
		if err == nil {
			answer, err = question.Check(q, schema, nil, "window_start", nil)
		}
		got := fmt.Sprint(err)
		if err == nil {
			got = strings.Join(answer.Names(), "|") + "."
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s gives %s, want %s", parameters, got, want)
		}
	}
}
