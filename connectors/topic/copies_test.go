package topic

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/sinktest"
)

func TestCopies(t *testing.T) {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.DefaultNumPartitions(2))
	check(err)
	defer fake.Close()
	connection, err := kgo.NewClient(kgo.SeedBrokers(fake.ListenAddrs()...))
	check(err)
	defer connection.Close()
	cluster := client.FromKgo(connection)
	sinktest.Copies(t, sinktest.CopyTarget{Spec: SinkSpec, Env: connectors.Env{}.WithService(cluster),
		Sink: func(template, _ string) string { return fmt.Sprintf("topic: %q", template) },
		Read: func(schema string) map[string][]string {
			tables, err := sinktest.Topics(t, client.New(cluster, client.Options{}), schema)
			check(err)
			return tables
		},
		Remove: func(schema, table string) {
			check(client.New(cluster, client.Options{}).DeleteTopics(t.Context(), schema+"."+table))
		},
	})
}
