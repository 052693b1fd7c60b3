package question_test

import (
	"testing"

	"github.com/millrace/millrace/internal/query/question"
)

func TestUseOf(t *testing.T) {
	for parameters, want := range map[string]question.Use{
		"select=v2":                       0,
		"compute=count(v)&where=v != nil": 0,
		"select=v":                        question.Shown,
		"select=w: v&order=w desc":        question.Shown | question.Sorted,
		"by=v":                            question.Grouped,
		"compute=count_distinct(v)":       question.Grouped,
		`where=v in ["007"]`:              question.Matched,
		"select=upper(v)":                 question.Computed,
		`compute=sum($env["v"])`:          question.Computed | question.Numeric,
		"where=v > 6":                     question.Computed | question.Numeric,
	} {
		if got := parse(t, parameters).UseOf("v"); got != want {
			t.Errorf("%s uses v as %06b, want %06b", parameters, got, want)
		}
	}
}
