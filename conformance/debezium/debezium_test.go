//go:build unix

package debezium

import (
	"bufio"
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
)

// feed is one way to configure the connector, and the pipeline that reads it.
type feed struct {
	name       string
	properties string
	variables  []string // of testdata/pipeline.yaml
	flat       bool     // it has no previous rows, which a table without a primary key needs for changes
}

var feeds = []feed{
	{name: "schemas", variables: []string{"UNIT=s", "DECIMALS=base64"}},
	{name: "plain", variables: []string{"UNIT=us", "DECIMALS=number"}, properties: `
		converter.schemas.enable=false
		decimal.handling.mode=string`},
	{name: "flat", variables: []string{"UNIT=ms", "DECIMALS=base64"}, flat: true, properties: `
		key.converter.schemas.enable=false
		transforms=route,flatten
		transforms.flatten.type=io.debezium.transforms.ExtractNewRecordState
		transforms.flatten.delete.tombstone.handling.mode=rewrite-with-tombstone
		transforms.flatten.replace.null.with.default=false`},
	{name: "avro", variables: []string{"UNIT=s", "DECIMALS=base64", "ENCODING=avro"}, properties: `
		avro.registry=http://%[3]s`},
}

const commonProperties = `
	name=%[1]s
	topic.prefix=%[1]s
	slot.name=%[1]s
	database.port=%[2]s
	database.hostname=127.0.0.1
	database.user=postgres
	database.dbname=postgres
	connector.class=io.debezium.connector.postgresql.PostgresConnector
	plugin.name=pgoutput
	publication.name=everything
	poll.interval.ms=50
	offset.storage=org.apache.kafka.connect.storage.MemoryOffsetBackingStore
	converter.replace.null.with.default=false
	transforms=route
	transforms.route.type=io.debezium.transforms.ByLogicalTableRouter
	transforms.route.topic.regex=(.*)shard_.
	transforms.route.topic.replacement=$1shards`

var (
	sources = []string{"times", "numbers", "documents", "shards", "unkeyed"}
	sinks   = []string{"times", "numbers", "totals", "documents", "shards", "unkeyed"}
)

func TestMain(m *testing.M) {
	status := m.Run()
	install.Remove()
	os.Exit(status)
}

// TestTablesEqualPostgres compares after the snapshot, after changes, and after more changes that
// reach the pipelines only once they have been killed and have lost their state directories.
func TestTablesEqualPostgres(t *testing.T) {
	db := startPostgres(t)
	log := startLog(t)
	run := func(script string) {
		t.Helper()
		text, err := os.ReadFile(filepath.Join("testdata", script+".sql"))
		if err == nil {
			_, err = db.Query(string(text))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	compare := func(skipUnkeyed bool) {
		t.Helper()
		for _, f := range feeds {
			for _, sink := range sinks {
				if sink != "unkeyed" || !f.flat || !skipUnkeyed {
					rig.Until(t, func() error { return log.compare(db, f.name+"."+sink, "expected_"+sink) })
				}
			}
		}
	}
	run("schema")
	startConnectors(t, db, log)
	kill := startPipelines(t, log)
	compare(false)
	run("changes")
	compare(false)
	kill()
	run("restarted")
	startPipelines(t, log)
	compare(true)
}

// startConnectors runs a connector for each feed, and copies their records to the log.
func startConnectors(t *testing.T, db *postgres, log *node) {
	t.Helper()
	install.Need(t, "java")
	install.Need(t, "mvn")
	dir := install.Once(t, "debezium", []string{"pom.xml", "Capture.java", "AvroFeed.java"},
		[]string{"mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies", "-DoutputDirectory=jars"},
		[]string{"javac", "-proc:none", "-cp", "jars/*", "-d", "classes", "Capture.java", "AvroFeed.java"})
	cmd := exec.Command("java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.timezone=UTC",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", "classes:jars/*", "Capture")
	for _, f := range feeds {
		path := filepath.Join(t.TempDir(), f.name+".properties")
		if err := os.WriteFile(path, []byte(fmt.Sprintf(commonProperties+f.properties, f.name, db.Port, log.registry)), 0o644); err != nil {
			t.Fatal(err)
		}
		cmd.Args = append(cmd.Args, path)
	}
	records, out, err := os.Pipe()
	if err == nil {
		_, err = cmd.StdinPipe() // closed when the test's process ends, however it does
	}
	if err != nil {
		t.Fatal(err)
	}
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		log.produce(t, bufio.NewScanner(records))
	}()
	t.Cleanup(func() {
		_ = out.Close()
		<-copied
		_ = records.Close()
	})
	cmd.Dir, cmd.Stdout = dir, out
	start(t, "Debezium", cmd, syscall.SIGKILL)
}

// startPipelines runs a pipeline for each feed, on a new state directory.
func startPipelines(t *testing.T, log *node) (kill func()) {
	t.Helper()
	var stops []func()
	for _, f := range feeds {
		cmd := millrace(t, "run", "testdata/pipeline.yaml", "--brokers", log.address)
		cmd.Env = slices.Concat(os.Environ(), f.variables, []string{"FEED=" + f.name})
		stops = append(stops, start(t, "the pipeline "+f.name, cmd, syscall.SIGKILL))
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

func millrace(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	path, err := install.Millrace()
	if err != nil {
		t.Fatal(err)
	}
	return exec.Command(path, append(args, "--data", t.TempDir(), "--admin-listen", "none")...)
}

// node is a Millrace log with a client that follows all sinks.
type node struct {
	address  string
	registry string
	client   *kgo.Client
	tables   map[string]map[string]string // by topic and key
}

func startLog(t *testing.T) *node {
	t.Helper()
	n := &node{address: "127.0.0.1:" + rig.FreePort(t), registry: "127.0.0.1:" + rig.FreePort(t), tables: map[string]map[string]string{}}
	start(t, "the log", millrace(t, "server", "--listen", n.address, "--registry-listen", n.registry, "--sync", "os"), syscall.SIGKILL)
	var err error
	n.client, err = kgo.NewClient(kgo.SeedBrokers(n.address), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeRegex(), kgo.ConsumeTopics(`^[a-z]+\.[a-z]+$`), kgo.MetadataMinAge(100*time.Millisecond), kgo.MetadataMaxAge(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.client.Close)
	rig.Until(t, func() error { return n.client.Ping(t.Context()) })
	for _, f := range feeds {
		for _, table := range sources {
			if _, err := kadm.NewClient(n.client).CreateTopic(t.Context(), 1, 1, nil, f.name+".public."+table); err != nil {
				t.Fatal(err)
			}
		}
	}
	return n
}

// produce writes the records that Capture.java prints.
func (n *node) produce(t *testing.T, lines *bufio.Scanner) {
	orNull := func(text string) []byte {
		if text == "" {
			return nil
		}
		data, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			t.Error(err)
		}
		return data
	}
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		topic, rest, _ := strings.Cut(lines.Text(), "\t")
		key, value, _ := strings.Cut(rest, "\t")
		if err := n.client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: orNull(key), Value: orNull(value)}).FirstErr(); err != nil && t.Context().Err() == nil {
			t.Errorf("produce to %s: %v", topic, err)
		}
	}
	if err := lines.Err(); err != nil {
		t.Error(err)
	}
}

// compare reads what the sinks have written since the last call, and compares one with a view.
func (n *node) compare(db *postgres, topic, view string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
	defer cancel()
	n.client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
		if n.tables[r.Topic] == nil {
			n.tables[r.Topic] = map[string]string{}
		}
		if n.tables[r.Topic][string(r.Key)] = string(r.Value); r.Value == nil {
			delete(n.tables[r.Topic], string(r.Key))
		}
	})
	if err := db.compare(view, slices.Collect(maps.Values(n.tables[topic]))); err != nil {
		return fmt.Errorf("%s: %w", topic, err)
	}
	return nil
}
