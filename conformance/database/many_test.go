//go:build unix

package database

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/rig"
)

// TestFiveHundredTables checks what does not depend on the machine. The benchmarks measure processor time.
func TestFiveHundredTables(t *testing.T) {
	t.Parallel()
	eachCopy(t, func(c *copying) {
		const tables, commits = 500, 10
		each := func(format, separator string) string {
			var parts []string
			for i := range tables {
				parts = append(parts, fmt.Sprintf(format, i))
			}
			return strings.Join(parts, separator)
		}
		sum := "SELECT sum(n) FROM (" + each("SELECT n FROM shop.t%d", " UNION ALL ") + ") copied"
		c.source.must(each("CREATE TABLE t%d (id int PRIMARY KEY, n int, note text); INSERT INTO t%[1]d VALUES (1, 1, '')", ";"))
		c.target.must("CREATE ROLE copier LOGIN CONNECTION LIMIT 2; GRANT CREATE ON DATABASE postgres TO copier")
		c.target.url = strings.Replace(c.target.url, "postgres@", "copier@", 1)
		node := rig.StartNode(c.T, "--sync", "os")
		c.start("--brokers", node.Brokers)
		c.await(sum, "500")

		c.stop()
		c.source.must("BEGIN;" + each("UPDATE t%d SET n = 2", ";") + "; COMMIT")
		c.start("--brokers", node.Brokers)
		c.await(sum, "1000")

		_, before := logSize(c.T, node)
		for n := range commits {
			c.source.must(fmt.Sprint("UPDATE t7 SET n = ", n))
			c.await("SELECT n FROM shop.t7", fmt.Sprint(n))
		}
		topics, after := logSize(c.T, node)
		if size := (after - before) / commits; topics > 5 || size > 16*tables {
			c.Errorf("the log has %d topics, and grows by %d bytes for a change of one row", topics, size)
		}
		if strings.Contains(c.target.pg.Output(), "too many connections") {
			c.Error("the sink wanted more than two connections")
		}
	}, "postgres-postgres", "mariadb-postgres")
}

// logSize returns the number and size of a node's topics, without the internal ones.
func logSize(t *testing.T, node *rig.Node) (topics int, bytes int64) {
	client, err := kadm.NewOptClient(kgo.SeedBrokers(node.Brokers))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	listed, err := client.ListTopics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	dirs, err := client.DescribeAllLogDirs(t.Context(), listed.TopicsSet())
	dirs.Each(func(dir kadm.DescribedLogDir) { bytes += dir.Size() })
	if err != nil || bytes == 0 {
		t.Fatalf("the topics have %d bytes: %v", bytes, err)
	}
	return len(listed), bytes
}
