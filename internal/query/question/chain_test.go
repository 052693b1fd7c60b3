package question_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/operators/columnar"
)

const sales = "at: timestamp, city: string, qty: int64, tags: json"

func parse(t *testing.T, parameters string) question.Query {
	t.Helper()
	values := url.Values{}
	for pair := range strings.SplitSeq(parameters, "&") {
		name, value, _ := strings.Cut(pair, "=")
		values.Add(name, value)
	}
	q, err := question.ParseValues(values)
	if err != nil {
		t.Fatal(err)
	}
	return q
}

func plan(t *testing.T, columns, parameters string) (*question.Chain, error) {
	t.Helper()
	schema, err := columnar.ParseSchema(columns)
	if err != nil {
		t.Fatal(err)
	}
	q := parse(t, parameters)
	settings, err := q.Parse(time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC))
	if err != nil {
		t.Fatal(err)
	}
	return question.Plan(q, settings, question.Input{Schema: schema, Time: "at"})
}

func TestPlan(t *testing.T) {
	for parameters, want := range map[string]string{ // steps, columns, order, and whether the time matters
		"where=qty > 1":                         "[matching selected] [at city qty tags] [] false",
		"from=-1h&select=city":                  "[in_range selected] [city] [] true",
		"select=city&order=qty desc":            "[selected] [city] [1:true] false",
		"by=city&having=count > 1&order=2 desc": "[groups having selected] [city count] [1:true 0:false] false",
		"window=1d&compute=n: sum(qty)":         "[groups selected] [window_start n] [0:false] true",
		"compute=last(city)":                    "[timed groups selected] [last(city)] [] true",
		"by=count: qty":                         "[groups selected] [count count_] [0:false] false",
	} {
		chain, err := plan(t, sales, parameters)
		if err != nil {
			t.Fatalf("%s: %v", parameters, err)
		}
		var steps, order []string
		for _, s := range chain.Steps {
			steps = append(steps, s.Name)
		}
		for _, term := range chain.Order {
			order = append(order, fmt.Sprint(term.Column, ":", term.Descending))
		}
		if got := fmt.Sprint(steps, chain.Answer.Names(), order, chain.Timed); got != want {
			t.Errorf("%s gives %s, want %s", parameters, got, want)
		}
	}
}
