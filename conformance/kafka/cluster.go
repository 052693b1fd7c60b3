// Package kafka starts a cluster of real Apache Kafka brokers, for tests of what runs over it.
//
// Every broker is also a controller, so a cluster of three survives the loss of one. Each has two
// listeners: PLAINTEXT, whose clients may do everything, and SASL_SSL, whose users need ACLs. Topics are
// created on request only, as on most clusters that are managed for somebody.
package kafka

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/conformance/install"
)

// Options describes a cluster.
type Options struct {
	Brokers int
	// Configs are added to each broker's server.properties.
	Configs map[string]string
	// Features are feature levels other than the newest, such as "transaction.version=1".
	Features []string
	// Network gets a machine for each broker; default loopback.
	Network *cluster.Network
}

// Cluster is a running cluster. Its methods belong to one goroutine.
type Cluster struct {
	// Plain and Secure are the addresses of the brokers' PLAINTEXT and SASL_SSL listeners.
	Plain, Secure []string
	// CA is the file with the authority that signed the brokers' certificates.
	CA string
	// Machines run the brokers. Clients find a relaunched broker again by themselves.
	Machines []*cluster.Machine

	t    testing.TB
	nw   *cluster.Network
	jars string
	dir  string
}

// Start starts a cluster and waits until all brokers have joined it. The test's end stops it. The test is
// skipped where Java or Maven is absent.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	install.Need(t, "java")
	install.Need(t, "mvn")
	jars := install.Once(t, "kafka", []string{pom(t)},
		[]string{"mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies", "-DoutputDirectory=jars"})
	c := &Cluster{t: t, nw: o.Network, jars: filepath.Join(jars, "jars", "*"), dir: t.TempDir()}
	if c.nw == nil {
		c.nw = cluster.NewNetwork(t, false)
	}
	var controllers []string
	for i := range o.Brokers {
		m := c.nw.AddMachine(fmt.Sprint("broker", i+1))
		c.Machines = append(c.Machines, m)
		c.Plain, c.Secure, controllers = append(c.Plain, m.Address(9092)), append(c.Secure, m.Address(9093)), append(controllers, m.Address(9094))
	}
	c.certificates()
	c.configure(o, controllers)
	for _, m := range c.Machines {
		m.Launch("java", c.java("kafka.Kafka", filepath.Join(m.Disk(), "server.properties"))...)
	}
	c.Await()
	return c
}

// pom finds the pom.xml of this package from the folder of any test of the module.
func pom(t testing.TB) string {
	t.Helper()
	for _, path := range []string{"pom.xml", "../kafka/pom.xml", "kafka/pom.xml"} {
		if b, err := os.ReadFile(path); err == nil && bytes.Contains(b, []byte("kafka_2.13")) {
			return path
		}
	}
	t.Fatal("no pom.xml of Apache Kafka near the test's folder")
	return ""
}

// java returns the arguments that run a class of Apache Kafka's, tuned for a short life.
func (c *Cluster) java(class string, args ...string) []string {
	return append([]string{"-Xmx400m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", c.jars, class}, args...)
}

// Await returns when all brokers have joined the cluster.
func (c *Cluster) Await() {
	c.t.Helper()
	client := c.Client()
	defer client.Close()
	c.nw.Await("the brokers of Apache Kafka", func() error {
		meta, err := kmsg.NewPtrMetadataRequest().RequestWith(c.t.Context(), client)
		if err == nil && len(meta.Brokers) < len(c.Machines) {
			return fmt.Errorf("%d have joined", len(meta.Brokers))
		}
		return err
	})
}

// Client returns a client of the PLAINTEXT listeners. The end of the test closes it.
func (c *Cluster) Client(opts ...kgo.Opt) *kgo.Client { return c.nw.ClientOf(c.Plain, opts...) }

// Brokers is what the flag --brokers takes.
func (c *Cluster) Brokers() string { return strings.Join(c.Plain, ",") }

// certificates makes what the SASL_SSL listeners need.
func (c *Cluster) certificates() {
	program, err := install.Millrace()
	c.must(err)
	certs := filepath.Join(c.dir, "certs")
	if out, err := exec.Command(program, "cert", "init", "--dir", certs).CombinedOutput(); err != nil {
		c.t.Fatalf("millrace cert init: %v\n%s", err, out)
	}
	c.CA = filepath.Join(certs, "ca.pem")
	var pem []byte // Kafka wants the key and its certificate in one file
	for _, name := range []string{"server.key", "server.pem"} {
		b, err := os.ReadFile(filepath.Join(certs, name))
		c.must(err)
		pem = append(pem, b...)
	}
	if err := os.WriteFile(filepath.Join(certs, "keystore.pem"), pem, 0o600); err != nil {
		c.t.Fatal(fmt.Errorf("keystore: %w", err))
	}
}

func (c *Cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}
