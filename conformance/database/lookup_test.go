//go:build unix

package database

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/rig"
)

// A topic's order overtook the user that the database had committed before it.
func TestALookupSeesWhatTheDatabaseHasCommitted(t *testing.T) {
	t.Parallel()
	for _, feed := range []string{"alone", "beside a copy"} {
		t.Run(feed, func(t *testing.T) {
			eachCopy(t, func(c *copying) {
				c.source.must("CREATE TABLE users (id int PRIMARY KEY, age int NOT NULL)")
				users := "from: shop.users"
				if feed == "alone" {
					users = c.source.connector + ": {url: '${SHOP_URL}', table: users}"
					c.file = "pipeline: reports\nsources:\nsinks:\n"
				}
				c.edit("sinks:\n", "  users: {"+users+`, schema: {id: int64, age: int64}, table: id}
  orders: {topic: orders, schema: {id: int64}}
operators:
  joined: {from: {left: orders, right: users}, join: {on: id, lookup: true, keep: left}}
sinks:
  joined: {from: joined, postgres: {url: '${REPORTS_URL}', table: joined, create: true}}
`)
				brokers := rig.StartNode(c.T, "--sync", "os").Brokers
				rig.Must(c.T, "topic", "create", "orders", "--partitions", "3", "--brokers", brokers)
				producer, err := kgo.NewClient(kgo.SeedBrokers(brokers), kgo.ProducerLinger(0))
				if err != nil {
					c.Fatal(err)
				}
				defer producer.Close()
				orders := 0
				order := func(count int) {
					for range count {
						orders++
						c.source.must(fmt.Sprintf("INSERT INTO users VALUES (%d, 30)", orders))
						if err := producer.ProduceSync(c.Context(), &kgo.Record{Topic: "orders", Value: fmt.Appendf(nil, `{"id":%d}`, orders)}).FirstErr(); err != nil {
							c.Fatal(err)
						}
					}
				}
				for range 2 {
					order(20)
					c.start("--brokers", brokers)
					c.await("SELECT count(*) FROM joined", fmt.Sprint(orders))
					order(200)
					c.await("SELECT count(*) FROM joined", fmt.Sprint(orders))
					c.stop()
				}
				if err := c.target.returns("SELECT count(age) FROM joined", fmt.Sprint(orders)); err != nil {
					c.Error(err)
				}
			}, "postgres-postgres", "mariadb-postgres")
		})
	}
}
