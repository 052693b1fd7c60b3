package mysqlsink

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/sinktest"
)

func TestInvalidPlans(t *testing.T) {
	for _, c := range []struct{ schema, table, want string }{
		{"{id: int64, ID: int64}", "t", `"ID" cannot be a column`},
		{"{" + strings.Repeat("x", 65) + ": int64}", "t", "1 to 64 characters"},
		{"{a: int64}", "millrace_deliveries", "records its progress"},
		{"{a: int64}", "t; DROP TABLE u", "want table or database.table"},
	} {
		_, err := sinktest.Plan(sinkSpec, "schema: "+c.schema, fmt.Sprintf(`mysql: {url: "mysql://u@127.0.0.1:1/d", table: %q}`, c.table))
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}
