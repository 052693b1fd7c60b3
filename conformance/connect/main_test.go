//go:build unix

package connect

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// startJava runs a class of Kafka Connect with a file of properties.
func startJava(t *testing.T, class, properties string) *rig.Process {
	t.Helper()
	install.Need(t, "java")
	install.Need(t, "mvn")
	dir := install.Once(t, "connect", []string{"pom.xml"}, []string{"mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies", "-DoutputDirectory=jars"})
	file := rig.WriteFile(t, "connect.properties", properties+`
plugin.discovery=service_load
config.storage.replication.factor=1
offset.storage.replication.factor=1
offset.storage.partitions=1
status.storage.replication.factor=1
status.storage.partitions=1
`)
	return rig.Start(t, class, func() *exec.Cmd {
		return exec.Command("java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
			"-cp", filepath.Join(dir, "jars", "*"), "org.apache.kafka.connect."+class, file)
	})
}
