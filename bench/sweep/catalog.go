package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/cli"
)

// sqlReference is generated from the table of SQL's functions, and the gate keeps it current.
const sqlReference = "docs/reference/sql-functions.md"

// A feature is something that needs a case.
type feature struct {
	kind    string    // of the cases that can cover it
	names   []string  // the first, and its aliases
	derived sweepCase // stands in if no written case covers the feature; it has no title if none can be derived
}

// allCases returns the written cases, and a derived one for each feature that they leave out. root is the repository's.
func allCases(root string) ([]sweepCase, error) {
	var cases []sweepCase
	for _, kind := range []string{expression, sqlScalar, aggregate, query, operator, format} {
		written, err := readCases(kind)
		if err != nil {
			return nil, err
		}
		cases = append(cases, written...)
	}
	listed, listErr := listedFeatures()
	inSQL, sqlErr := sqlFeatures(root)
	if err := cmp.Or(listErr, sqlErr); err != nil {
		return nil, err
	}
	return complete(cases, append(listed, inSQL...))
}

// complete adds the derived cases. It fails for each feature that still has none.
func complete(cases []sweepCase, features []feature) ([]sweepCase, error) {
	var missing []error
	for _, f := range features {
		switch {
		case slices.ContainsFunc(cases, f.coveredBy):
		case f.derived.title == "":
			missing = append(missing, fmt.Errorf("%s has no case; add one to bench/sweep/cases/%s.txt", f.names[0], f.kind))
		default:
			f.derived.kind = f.kind
			cases = append(cases, f.derived)
		}
	}
	return cases, errors.Join(missing...)
}

// coveredBy reports whether the case uses the feature. A function must be the first one that the case calls, so that
// it is not lost among others.
func (f feature) coveredBy(c sweepCase) bool {
	return slices.ContainsFunc(f.names, func(name string) bool {
		switch {
		case slices.Contains(strings.Split(c.covers, ", "), name):
			return true
		case c.kind != f.kind:
			return false
		case c.kind == operator:
			return strings.Contains(c.steps, ", "+name+": ")
		case c.kind == format:
			return strings.Fields(c.title)[0] == name
		}
		return firstCall.FindString(cmp.Or(c.sql, c.title)) == name+"(" || strings.Contains(strings.ToLower(c.title), " "+name+" ")
	})
}

var (
	firstCall = regexp.MustCompile(`\w+\(`)
	literal   = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|-?\b\d+(?:\.\d+)?`)
	// These find the functions in the description of aggregate: "- `sum(x)`: ", and shorthands such as "`p50(x)`".
	aggregateList = regexp.MustCompile("(?s)- `count\\(\\)`.*?\n\n")
	aggregateCall = regexp.MustCompile("(?m)(?:^- `|`(?:p\\d+)?)\\w*\\([^`]*\\)`")
)

// A listEntry is an element of `millrace list -o json`.
type listEntry struct{ Kind, Name, Doc, Example string }

func list(args ...string) (entries []listEntry, err error) {
	var out, messages bytes.Buffer
	if cli.Run(context.Background(), append([]string{"list", "-o", "json"}, args...), nil, &out, &messages) != 0 {
		return nil, fmt.Errorf("millrace list: %s", &messages)
	}
	return entries, json.Unmarshal(out.Bytes(), &entries)
}

// listedFeatures returns the functions, operators and formats of `millrace list`, and the functions of aggregate.
func listedFeatures() ([]feature, error) {
	entries, err := list()
	if err != nil {
		return nil, err
	}
	var features []feature
	for _, e := range entries {
		switch e.Kind {
		case "function":
			full, err := list("functions", e.Name)
			if err != nil {
				return nil, err
			}
			features = append(features, feature{expression, []string{e.Name}, fromExample(e.Name, full[0].Example)})
		case "operator":
			features = append(features, feature{kind: operator, names: []string{e.Name}})
		case "format":
			features = append(features, feature{format, []string{e.Name}, sweepCase{title: e.Name}})
		}
	}
	verb, err := list("operators", "aggregate")
	if err != nil {
		return nil, err
	}
	calls := aggregateCall.FindAllString(aggregateList.FindString(verb[0].Doc), -1)
	if len(calls) == 0 {
		return nil, errors.New("the description of aggregate no longer lists its functions as bench/sweep/catalog.go expects")
	}
	for _, call := range calls {
		call = strings.NewReplacer("(x", "(weight", " y)", " id)").Replace(strings.Trim(call, "- `"))
		name, _, _ := strings.Cut(call, "(")
		features = append(features, feature{aggregate, []string{name}, sweepCase{title: call}})
	}
	return features, nil
}

// fromExample derives a case from a function's first example, "EXPRESSION\n  = RESULT". The first literal in the call
// moves into the input, where the planner cannot fold it.
func fromExample(name, examples string) sweepCase {
	lines := strings.Split(examples, "\n")
	before, arguments, _ := strings.Cut(lines[0], name+"(")
	at := literal.FindStringIndex(arguments)
	if at == nil || len(lines) < 2 {
		return sweepCase{}
	}
	return sweepCase{
		title:  before + name + "(" + arguments[:at[0]] + givenColumn + arguments[at[1]:],
		input:  arguments[at[0]:at[1]],
		equals: strings.TrimPrefix(lines[1], "  = "),
	}
}

// argumentsByType has the columns that a derived call takes for its first and its second argument of a type.
var argumentsByType = map[string][2]string{
	"any": {"person", "shop"}, "text": {"line", "word"}, "number": {"weight", "qty"}, "double": {"ratio", "weight"}, "integer": {"qty", "qty"},
	"boolean": {"paid", "paid"}, "timestamp": {"born", "ts"}, "array": {"tags", "tags"}, "json": {"doc", "doc"},
}

// sqlFeatures returns the rows of the reference's tables of functions.
func sqlFeatures(root string) ([]feature, error) {
	page, err := os.ReadFile(filepath.Join(root, sqlReference))
	if err != nil {
		return nil, fmt.Errorf("%w; start in the root of the repository", err)
	}
	var features []feature
	for _, section := range strings.Split(string(page), "\n### ")[1:] {
		heading, _, _ := strings.Cut(section, "\n")
		for _, row := range strings.Split(section, "\n| `")[1:] {
			cells := strings.Split(row, " | ")
			names := strings.Split(strings.NewReplacer("`", "", `\|`, "|").Replace(cells[0]), ", ")
			call := callBySignature(names[0], cells[1])
			f := feature{sqlScalar, names, sweepCase{title: call}}
			switch {
			case strings.HasPrefix(heading, "Aggregates"):
				f.kind = aggregate
			case heading == "Window functions":
				f.kind = query
				f.derived.sql = "SELECT count(v) AS rows, max(v) AS v FROM (SELECT " + call + " OVER (PARTITION BY buyer ORDER BY id) AS v FROM events) q"
				f.derived.covers = names[0]
				f.derived.divide = 4
			case heading == "Functions that give rows":
				f = feature{kind: query, names: names}
			}
			features = append(features, f)
		}
	}
	return features, nil
}

// callBySignature returns a call with the required arguments of a signature such as "text, integer, [text]", or "" if it cannot.
func callBySignature(name, signature string) string {
	if firstCall.FindString(name+"(") != name+"(" {
		return "" // an operator
	}
	required, _, _ := strings.Cut(signature, "[")
	types := strings.Fields(strings.NewReplacer(",", "", "any...", "any any", "...", "").Replace(required))
	arguments := make([]string, len(types))
	for i, t := range types {
		choices, known := argumentsByType[t]
		if !known {
			return ""
		}
		arguments[i] = choices[0]
		if slices.Contains(types[:i], t) {
			arguments[i] = choices[1]
		}
	}
	return name + "(" + strings.Join(arguments, ", ") + ")"
}
