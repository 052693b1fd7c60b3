// Package kafka starts a cluster of real Apache Kafka brokers on loopback, for tests of what runs over it.
//
// Every broker is also a controller, so a cluster of three survives the loss of one. Each has two
// listeners: PLAINTEXT, whose clients may do everything, and SASL_SSL, whose users need ACLs. Topics are
// created on request only, as on most clusters that are managed for somebody.
package kafka

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/conformance/install"
)

// Options describes a cluster.
type Options struct {
	Brokers int
	// Configs are added to each broker's server.properties.
	Configs map[string]string
}

// Cluster is a running cluster. Its methods belong to one goroutine.
type Cluster struct {
	// Plain and Secure are the addresses of the brokers' PLAINTEXT and SASL_SSL listeners.
	Plain, Secure []string
	// CA is the file with the authority that signed the brokers' certificates.
	CA string

	t       testing.TB
	jars    string
	dir     string
	brokers []*broker
}

type broker struct {
	dir   string
	cmd   *exec.Cmd
	ended chan struct{} // closed when the process has ended
}

// startTime is how long brokers may take to answer. It is generous: the machine may be busy.
const startTime = 5 * time.Minute

// Start starts a cluster and waits until all brokers have joined it. The test's end stops it. The test is
// skipped where Java or Maven is absent.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	install.Need(t, "java")
	install.Need(t, "mvn")
	jars := install.Once(t, "kafka", []string{pom(t)},
		[]string{"mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies", "-DoutputDirectory=jars"})
	c := &Cluster{t: t, jars: filepath.Join(jars, "jars", "*"), dir: t.TempDir()}
	ports := freePorts(t, 3*o.Brokers)
	for i := range o.Brokers {
		c.Plain = append(c.Plain, ports[3*i])
		c.Secure = append(c.Secure, ports[3*i+1])
	}
	c.certificates()
	c.configure(o, ports)
	t.Cleanup(c.stop)
	for i := range o.Brokers {
		c.launch(i)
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

// freePorts returns loopback addresses on which nobody listens now. A broker binds its own seconds later,
// and again after a kill, so the ports are below those that systems hand out for connections.
func freePorts(t testing.TB, n int) []string {
	t.Helper()
	var addrs []string
	for tries := 0; len(addrs) < n; tries++ {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", 20_000+rand.IntN(12_000)))
		if err != nil && tries < 1000 {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close() // after all were taken, so that none comes twice
		addrs = append(addrs, l.Addr().String())
	}
	return addrs
}

// Restart starts a broker that was killed. Its clients find it again by themselves.
func (c *Cluster) Restart(i int) { c.launch(i) }

func (c *Cluster) launch(i int) {
	b := c.brokers[i]
	said, err := os.OpenFile(filepath.Join(b.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	c.must(err)
	defer said.Close() // the process has its own
	b.cmd = c.java("kafka.Kafka", filepath.Join(b.dir, "server.properties"))
	b.cmd.Stdout, b.cmd.Stderr = said, said
	c.must(b.cmd.Start())
	b.ended = make(chan struct{})
	go func(cmd *exec.Cmd, ended chan struct{}) {
		_ = cmd.Wait()
		close(ended)
	}(b.cmd, b.ended)
}

// java runs a class of Apache Kafka's, tuned for a short life.
func (c *Cluster) java(class string, args ...string) *exec.Cmd {
	return exec.Command("java", append([]string{"-Xmx400m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", c.jars, class}, args...)...)
}

// Kill ends a broker with SIGKILL.
func (c *Cluster) Kill(i int) {
	b := c.brokers[i]
	if b.cmd == nil {
		return
	}
	_ = b.cmd.Process.Kill()
	<-b.ended
	b.cmd = nil
}

func (c *Cluster) stop() {
	for i, b := range c.brokers {
		c.Kill(i)
		if said, err := os.ReadFile(filepath.Join(b.dir, "log")); err == nil && c.t.Failed() {
			c.t.Logf("broker %d said:\n%s", i+1, said[max(0, len(said)-4000):])
		}
	}
}

// Await returns when all brokers have joined the cluster.
func (c *Cluster) Await() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), startTime)
	defer cancel()
	client := c.Client()
	defer client.Close()
	again := time.NewTicker(200 * time.Millisecond)
	defer again.Stop()
	for {
		meta, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
		if err == nil && len(meta.Brokers) == len(c.brokers) {
			return
		}
		for i, b := range c.brokers {
			select {
			case <-b.ended:
				c.t.Fatalf("broker %d of Apache Kafka has ended", i+1)
			default:
			}
		}
		select {
		case <-ctx.Done():
			c.t.Fatalf("Apache Kafka does not answer after %v: %v", startTime, err)
		case <-again.C:
		}
	}
}

// Client returns a client of the PLAINTEXT listeners. The caller closes it.
func (c *Cluster) Client(opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.Plain...), kgo.MetadataMinAge(100 * time.Millisecond)}, opts...)...)
	c.must(err)
	return client
}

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
