package conformance

import (
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/conformance/install"
)

// installJava compiles the programs of the java folder; Maven fetches Apache Kafka's
// client and Kafka Streams.
func installJava(t *testing.T) (dir string, java []string) {
	t.Helper()
	install.Need(t, "java")
	install.Need(t, "javac")
	install.Need(t, "mvn")
	files, err := filepath.Glob("java/*")
	if err != nil {
		t.Fatal(err)
	}
	jars := filepath.Join("jars", "*") // java expands it, not a shell
	dir = install.Once(t, "java", files,
		[]string{"mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies", "-DoutputDirectory=jars"},
		[]string{"javac", "-Xlint:all", "-Werror", "-cp", jars, "-d", "classes", "Steps.java", "Scenario.java", "WordCount.java", "Read.java", "StreamsRead.java", "Share.java"})
	return dir, []string{"-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", "classes" + string(filepath.ListSeparator) + jars}
}

// Apache Kafka's own client: idempotent producer, both group protocols, transactions,
// admin.
func TestJavaScenario(t *testing.T) {
	dir, java := installJava(t)
	overEach(t, func(t *testing.T, at endpoint) { runSteps(t, at, dir, "java", append(java, "Scenario")...) })
}

// Kafka Streams finds what nothing else does: transactions with offsets of several
// members, repartition topics that are purged, changelogs that are read back.
func TestKafkaStreamsCountsWordsExactlyOnce(t *testing.T) {
	dir, java := installJava(t)
	count := func(t *testing.T, at endpoint) { runSteps(t, at, dir, "java", append(java, "WordCount")...) }
	t.Run("plain", func(t *testing.T) { count(t, plain(t)) })
	overCluster(t, count)
}
