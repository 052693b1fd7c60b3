package scaffold

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/text/yamltext"
)

// TargetVariable names the environment variable with the URL to which the pipeline of Database writes.
const TargetVariable = "TARGET_URL"

//go:embed database.tmpl
var database string

// Database returns a pipeline that copies a source of many tables to a database of the same kind. The source's first
// option is its URL.
func Database(name string, s *infer.Source) (string, error) {
	node := nodeName(s.Name)
	if node == "errors" {
		node += "_"
	}
	variables := &infer.Source{Options: []connectors.Option{s.Options[0], {Variable: TargetVariable, Value: s.Options[0].Value}}}
	return render(database, map[string]any{"Name": name, "Node": node, "Verb": s.Verb, "Options": s.Options, "Target": TargetVariable}, variables)
}

// TableSource returns the line that declares one table of a source of many, with the columns that its readers may use.
func TableSource(u dbcopy.Undeclared, t dbcopy.Surveyed) string {
	var columns, key, options []string
	for i, c := range t.Columns {
		if slices.Contains(t.Key, i) || u.MayUse(c.Name) {
			columns = append(columns, yamltext.Key(c.Name)+": "+c.Type.Declaration())
		}
	}
	if columns == nil { // a schema needs one
		columns = []string{yamltext.Key(t.Columns[0].Name) + ": " + t.Columns[0].Type.Declaration()}
	}
	for _, i := range t.Key {
		key = append(key, yamltext.Scalar(t.Columns[i].Name))
	}
	for _, o := range t.Options {
		options = append(options, o.Name+": "+yamltext.Scalar(o.Value))
	}
	line := fmt.Sprintf("from: %s, schema: {%s}", yamltext.Scalar(u.From), strings.Join(columns, ", "))
	if len(key) == 1 {
		line += ", table: " + key[0]
	} else if len(key) > 1 {
		line += fmt.Sprintf(", table: {key: [%s]}", strings.Join(key, ", "))
	}
	if options != nil {
		line += fmt.Sprintf(", %s: {%s}", u.Verb, strings.Join(options, ", "))
	}
	return fmt.Sprintf("%s: {%s}", yamltext.Key(nodeName(t.Name)), line)
}
