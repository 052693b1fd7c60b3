package capture

import (
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// DescribeDatabase declares a source of all tables in the default schema. The variable stands for the URL.
func DescribeDatabase(url, variable string) *connectors.Description {
	return &connectors.Description{Schema: dbcopy.Schema, Options: []connectors.Option{{Name: "url", Value: url, Variable: variable}, {Name: "tables", Value: "*"}}}
}
