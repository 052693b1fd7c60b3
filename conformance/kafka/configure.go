package kafka

import (
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/conformance/cluster"
)

// clusterID is any 16 bytes in base64.
const clusterID = "AAAAAAAAAAAAAAAAAAAAAQ"

// configure writes each broker's settings and formats its data directory.
func (c *Cluster) configure(o Options, controllers []string) {
	var voters []string
	for i := range o.Brokers {
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, controllers[i]))
	}
	copies, inSync := min(o.Brokers, 3), max(1, o.Brokers-1)
	for i, b := range c.Machines {
		configs := map[string]string{
			"process.roles":                  "broker,controller",
			"node.id":                        fmt.Sprint(i + 1),
			"controller.quorum.voters":       strings.Join(voters, ","),
			"controller.listener.names":      "CONTROLLER",
			"inter.broker.listener.name":     "PLAINTEXT",
			"listeners":                      fmt.Sprintf("PLAINTEXT://%s,SASL_SSL://%s,CONTROLLER://%s", c.Plain[i], c.Secure[i], controllers[i]),
			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT",
			"log.dirs":                       filepath.Join(b.Disk(), "data"),

			"sasl.enabled.mechanisms":                               "SCRAM-SHA-512",
			"listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
			"ssl.keystore.type":                                     "PEM",
			"ssl.keystore.location":                                 filepath.Join(c.dir, "certs", "keystore.pem"),
			"authorizer.class.name":                                 "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users":                                           "User:ANONYMOUS", // everybody on PLAINTEXT, the brokers too

			"auto.create.topics.enable":                "false",
			"default.replication.factor":               fmt.Sprint(copies),
			"min.insync.replicas":                      fmt.Sprint(inSync),
			"offsets.topic.replication.factor":         fmt.Sprint(copies),
			"offsets.topic.num.partitions":             "4",
			"transaction.state.log.replication.factor": fmt.Sprint(copies),
			"transaction.state.log.min.isr":            fmt.Sprint(inSync),
			"transaction.state.log.num.partitions":     "4",
			"group.initial.rebalance.delay.ms":         "0",

			"share.coordinator.state.topic.replication.factor": fmt.Sprint(copies),
			"share.coordinator.state.topic.min.isr":            fmt.Sprint(inSync),
			"share.coordinator.state.topic.num.partitions":     "1",

			// A killed broker is noticed soon, so that the tests are short.
			"broker.heartbeat.interval.ms": "500",
			"broker.session.timeout.ms":    "4000",
		}
		maps.Copy(configs, o.Configs)
		c.write(b, "server.properties", properties(configs))
		c.format(i, o.Features)
	}
}

func properties(configs map[string]string) string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		fmt.Fprintf(&text, "%s=%s\n", name, configs[name])
	}
	return text.String()
}

func (c *Cluster) write(b *cluster.Machine, name, text string) {
	path := filepath.Join(b.Disk(), name)
	c.must(os.MkdirAll(filepath.Dir(path), 0o755))
	c.must(os.WriteFile(path, []byte(text), 0o644))
}

// format makes a data directory that a broker accepts. Kafka's tool does it for the first; the others are
// copies that differ in who they belong to, since each run of the tool costs seconds.
func (c *Cluster) format(i int, features []string) {
	first, b := c.Machines[0], c.Machines[i]
	if i == 0 {
		args := c.java("kafka.tools.StorageTool", "format", "--cluster-id", clusterID, "--config", filepath.Join(b.Disk(), "server.properties"))
		for _, feature := range features {
			args = append(args, "--feature", feature)
		}
		if out, err := exec.Command("java", args...).CombinedOutput(); err != nil {
			c.t.Fatalf("format the data of Apache Kafka: %v\n%s", err, out)
		}
		return
	}
	c.must(os.CopyFS(filepath.Join(b.Disk(), "data"), os.DirFS(filepath.Join(first.Disk(), "data"))))
	// A directory is known by 16 bytes. Kafka keeps the first hundred numbers to itself.
	directory := base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, "directory%07d", i+1))
	c.write(b, "data/meta.properties", fmt.Sprintf("version=1\ncluster.id=%s\nnode.id=%d\ndirectory.id=%s\n", clusterID, i+1, directory))
}
