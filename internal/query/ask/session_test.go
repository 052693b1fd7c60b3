package ask_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/db/pgtypes"
	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/internal/sql/syntax"
)

func (f *fixture) inSession(parameters ...*syntax.Parameter) ask.Env {
	return ask.Env{Cluster: f.cluster, Memory: f.memory, Session: &ask.Session{SearchPath: []string{"other", "p"}, Parameters: parameters}}
}

func TestDescribe(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.outputs.Sinks[0].Columns = append(f.outputs.Sinks[0].Columns,
			outputs.Column{Name: "n", Type: "int64"}, outputs.Column{Name: "price", Type: "decimal(2)"}, outputs.Column{Name: "at", Type: "timestamp"})
		f.describe()
		for sql, want := range map[string]string{
			"SELECT n AS Number, 1, 1 FROM t WHERE n = $1 AND k LIKE $2 LIMIT $3":      "[bigint text bigint] [{number bigint} {?column? integer} {?column? integer}]",
			"SELECT $1 FROM t WHERE at > $2 AND price < $3 AND k = ANY ($4)":           "[text timestamptz numeric(18,2) text[]] [{?column? text}]",
			"SELECT at - $1::interval AS a, at - at AS b, $2::date AS c FROM t":        "[interval date] [{a timestamptz} {b interval} {c date}]",
			"SELECT date_trunc($1, at AT TIME ZONE $2) AS d, avg(n) FROM t GROUP BY 1": "[text text] [{d timestamp} {avg numeric}]",
			"SELECT n + $1 AS m FROM t WHERE $2 GROUP BY n + $1":                       "[bigint boolean] [{m bigint}]",
			"SELECT date_trunc($1, k) FROM t":                                          "does not take",
		} {
			var parameters []*syntax.Parameter
			for command := range syntax.Split(sql) {
				for range command.Parameters {
					parameters = append(parameters, &syntax.Parameter{})
				}
			}
			columns, types, err := ask.Describe(f.Context(), ask.Query{SQL: sql}, f.inSession(parameters...))
			if got := fmt.Sprint(types, columns, err); !strings.Contains(got, want) {
				f.Errorf("%s\ngot  %s\nwant %s", sql, got, want)
			}
		}
	})
}

func TestParametersStayData(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		for _, text := range []string{"' OR true --", `" + fail("x") + "`, "${HOME}", "$1", `\`, "a\nb: c"} {
			f.commit("t", "k="+text)
			for _, typ := range []pgtypes.Type{{}, {Base: pgtypes.Text}} {
				env := f.inSession(&syntax.Parameter{Text: text, Type: typ})
				if got := query(f.Context(), ask.Query{SQL: "SELECT length($1) AS n FROM t WHERE v = $1"}, env); got.rows != fmt.Sprintf("n\n%d\n", len(text)) {
					f.Errorf("%q gives %v", text, got)
				}
			}
		}
	})
}

// A list of 3000 keys was too long.
func TestLongArrayAsParameter(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.commit("t", "k=8999")
		var numbers, uuids []string
		for i := range 9000 {
			numbers = append(numbers, fmt.Sprint(i-1))
			uuids = append(uuids, fmt.Sprintf("00000000-0000-0000-0000-%012d", i))
		}
		for _, c := range []struct {
			condition string
			base      pgtypes.Base
			items     []string
		}{
			{"v::bigint - 1 = ANY ($1)", pgtypes.Bigint, numbers},
			{"v::bigint - 1 = ANY ($1::int[])", pgtypes.Bigint, numbers},
			{"'00000000-0000-0000-0000-00000000' || v = ANY ($1)", pgtypes.Text, uuids},
		} {
			env := f.inSession(&syntax.Parameter{Text: "{" + strings.Join(c.items, ",") + "}", Type: pgtypes.Type{Base: c.base, Array: true}})
			if got := query(f.Context(), ask.Query{SQL: "SELECT k FROM t WHERE " + c.condition}, env); got.rows != "k\nk\n" {
				f.Errorf("%s gives %v", c.condition, got)
			}
		}
	})
}

func TestNamesOfSinks(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.addTable("Mixed")
		f.commit("t", "k=sink")
		f.commit("Mixed", "k=mixed")
		token, prompt := f.inSession(), ask.Env{Cluster: f.cluster}
		token.Readable = []string{"p:Mixed"}
		check := func(env ask.Env, from, want string) {
			f.Helper()
			if got := query(f.Context(), ask.Query{SQL: "SELECT " + from}, env); !strings.Contains(fmt.Sprint(got.rows, got.err), want) {
				f.Errorf("%s: got %v, want %s", from, got, want)
			}
		}
		for _, from := range []string{"v FROM t", "p.t.v FROM P.T", "p.t.* FROM any.p.t", `t.v FROM "p"."t"`, "v FROM 'p:t'"} {
			check(f.inSession(), from, "sink\n")
			check(token, from, "only reads tables")
		}
		check(token, "v FROM mixed", "mixed\n")
		check(f.inSession(), `v FROM "mixed"`, "no component")
		check(f.inSession(), "v FROM 't'", "not the sink")
		check(prompt, "v FROM p.t", "sink\n")
		check(prompt, "v FROM q.t", "the topic q.t does not exist")
		f.createTopic("p.t", "delete")
		f.commit("p.t", "k=topic")
		check(prompt, "v FROM p.t", "topic\n")
		check(f.inSession(), "v FROM p.t", "sink\n")
	})
}
