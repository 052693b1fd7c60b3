package ask_test

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/outputs"
	"github.com/millrace/millrace/log"
)

var update = flag.Bool("update", false, "rewrite the answers in testdata")

const listTables = "SELECT table_name FROM information_schema.tables ORDER BY 1"

// asClient returns the answer to a session's query as CSV, or its error.
func (f *fixture) asClient(env ask.Env, text string) string {
	env.Memory, env.TempDir = f.memory, f.TempDir()
	env.Session = &ask.Session{User: "o'hara", Database: "p", SearchPath: []string{"p"}, Settings: map[string]string{"server_version": "15.0", "search_path": "p"}}
	var rows bytes.Buffer
	plan, err := ask.Select(f.Context(), ask.Query{SQL: text}, nil, env)
	if err == nil {
		_, err = plan.Run(f.Context(), ask.NewWriter(&rows, "csv", false, nil))
	}
	if err != nil {
		return fmt.Sprintln("error:", err)
	}
	return rows.String()
}

// Each paragraph of the file is a query, a line of dashes and the answer.
func TestCatalog(t *testing.T) {
	const path, dashes = "testdata/catalog.txt", "\n----\n"
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.commit("t", "a=1")
		f.addTable("Wide")
		f.addTable("forwarded")
		wide := &f.outputs.Sinks[1]
		wide.Columns = append(wide.Columns, outputs.Column{Name: "price", Type: "decimal(2)"}, outputs.Column{Name: "tags", Type: "[string]"},
			outputs.Column{Name: "o.a", Type: "int64", Path: []string{"o", "a"}}, outputs.Column{Name: "user", Type: "timestamp(ms)"})
		f.outputs.Sinks[2].Unreadable = "it forwards records"
		f.describe()
		var got []string
		for paragraph := range strings.SplitSeq(strings.TrimSpace(string(want)), "\n\n") {
			text, _, _ := strings.Cut(paragraph, dashes)
			got = append(got, text+dashes+f.asClient(ask.Env{Cluster: f.cluster}, text))
			if answer := got[len(got)-1]; answer != paragraph+"\n" && !*update {
				f.Errorf("got\n%swant\n%s", answer, paragraph)
			}
		}
		if *update {
			f.must(os.WriteFile(path, []byte(strings.Join(got, "\n")), 0o644))
		}
	})
}

func TestCatalogShowsOnlyWhatTheVisitorCanRead(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("a")
		f.addTable("b")
		f.addTable("pg_hidden")
		f.commit("pg_hidden", "a=1")
		anna := ask.Env{Cluster: f.node.Session(log.SessionOptions{Principal: "User:anna"})}
		check := func(env ask.Env, want string) {
			f.Helper()
			if got := f.asClient(env, listTables); got != "table_name\n"+want {
				f.Errorf("got %q, want %q", got, want)
			}
		}
		check(ask.Env{Cluster: f.cluster}, "a\nb\npg_hidden\n") // now the memory has the outputs
		check(ask.Env{Cluster: f.cluster, Readable: []string{"p:b"}}, "b\n")
		check(ask.Env{Cluster: f.cluster, Readable: []string{}}, "")

		f.allow(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, "*")
		f.allow(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "a")
		check(anna, "")
		f.allow(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "p.pipeline-status")
		check(anna, "a\n")
		if got := f.asClient(anna, "SELECT 'p.b'::regclass"); !strings.Contains(got, "does not exist") {
			f.Errorf("a hidden table has an OID: %s", got)
		}
		for text, want := range map[string]string{
			"SELECT to_regclass('p.b') IS NULL AS x":                                                                      "true",
			"SELECT has_table_privilege('p.b', 'select') AS x":                                                            "false",
			"SELECT has_table_privilege('p.a', 'select') AS x":                                                            "true",
			"SELECT ('p.' || n)::regclass IS NULL AS x FROM unnest(ARRAY['b']) n":                                         "true",
			"SELECT string_agg(DISTINCT attrelid::regclass::text, ',') AS x FROM pg_attribute LEFT JOIN pg_stats ON true": "a",
		} {
			if got := f.asClient(anna, text); got != "x\n"+want+"\n" {
				f.Errorf("%s: got %q, want %s", text, got, want)
			}
		}
		if got := f.asClient(anna, "SELECT * FROM typo"); !strings.Contains(got, "the only choice is a\n") {
			f.Errorf("the suggestions are not the readable tables: %s", got)
		}
		if got := f.asClient(anna, "SELECT * FROM pg_hidden"); !strings.HasPrefix(got, "error:") {
			f.Errorf("a hidden table passes for an empty relation: %s", got)
		}

		revoke := kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: new("a"), ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
		}}}
		_, err := revoke.RequestWith(f.Context(), f.cluster)
		f.must(err)
		check(anna, "")
	})
}

func TestSinkNamedLikeARelationStaysReadable(t *testing.T) {
	onLog(t, func(f *fixture) {
		env := ask.Env{Cluster: f.cluster}
		for _, name := range []string{"pg_orders", "pg_stats"} {
			f.addTable(name)
			f.commit(name, "a=1")
			if got := f.asClient(env, "SELECT v FROM "+name); got != "v\n1\n" {
				f.Errorf("%s: got %q", name, got)
			}
			if got := f.asClient(env, "SELECT typo FROM "+name); !strings.Contains(got, "unknown column") {
				f.Errorf("a misspelt column of %s: got %q", name, got)
			}
		}
		if got := f.asClient(env, "SELECT count(*) FROM pg_catalog.pg_stats"); got != "count\n0\n" {
			f.Errorf("got %q", got)
		}
	})
}

func TestOnlyTheCatalogListsTopics(t *testing.T) {
	onLog(t, func(f *fixture) {
		f.addTable("t")
		f.cluster.after = func(req kmsg.Request, _ kmsg.Response) {
			if listing, ok := req.(*kmsg.MetadataRequest); ok && listing.Topics == nil {
				f.Error("the query has listed all topics")
			}
		}
		const text = "SELECT count(*), current_schema FROM t, pg_type WHERE oid = to_regtype('hstore')"
		if got := f.asClient(ask.Env{Cluster: f.cluster}, text); got != "count,current_schema\n0,p\n" {
			f.Error(got)
		}
	})
}

func TestOnlyASessionHasTheCatalog(t *testing.T) {
	onLog(t, func(f *fixture) {
		for _, text := range []string{
			"SELECT * FROM pg_class", "SELECT version()", "SELECT current_user", "SELECT 1::oid", "SELECT 'a' COLLATE pg_catalog.default",
			"SELECT 1 OPERATOR(pg_catalog.=) 1", "SELECT * FROM lower('A')",
		} {
			if got := f.ask(ask.Query{SQL: text}); got.err == nil {
				f.Errorf("%s: got %s", text, got.rows)
			}
		}
	})
}
