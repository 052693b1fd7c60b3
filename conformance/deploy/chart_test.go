//go:build linux

package deploy

import (
	"encoding/base64"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

const (
	countPipeline = `--set-file=workers.pipelines.count\.yaml=testdata/count.yaml`
	copyPipeline  = `--set-file=workers.pipelines.copy\.yaml=testdata/copy.yaml`
)

func TestChart(t *testing.T) {
	t.Parallel()
	p := startControlPlane(t)
	t.Run("values", func(t *testing.T) { testValues(t, p.newNamespace(t, "values")) })
	t.Run("bad values", func(t *testing.T) { testBadValues(t, p.newNamespace(t, "bad")) })
	t.Run("secrets", func(t *testing.T) { testSecrets(t, p.newNamespace(t, "secrets")) })
	t.Run("life", func(t *testing.T) { testLife(t, newKubelet(p.newNamespace(t, "life"))) })
	t.Run("restore", func(t *testing.T) { testRestore(t, newKubelet(p.newNamespace(t, "restore"))) })
}

// testValues has the API server check what the chart makes of each file in testdata/values. A comment "# want: TEXT"
// in the file names a text of the result, and "# not: TEXT" one that it must lack.
func testValues(t *testing.T, n *namespace) {
	apply := func(manifest string) error {
		// The level is enforced only on pods. For their templates the server warns.
		cmd := n.kubectl("apply", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "-f", "-")
		cmd.Stdin = strings.NewReader(manifest)
		_, err := output(cmd)
		return err
	}
	files, _ := filepath.Glob("testdata/values/*.yaml")
	for _, file := range files {
		run(t, n.helm("lint", "--strict", chart, "-f", file))
		manifest := run(t, n.helm("template", "a-release-with-the-longest-name-0123", chart, "-f", file))
		must(t, apply(manifest))
		for line := range strings.Lines(read(t, file)) {
			if kind, text, _ := strings.Cut(strings.TrimSpace(line), ": "); kind == "# want" && !strings.Contains(manifest, text) || kind == "# not" && strings.Contains(manifest, text) {
				t.Errorf("%s: %s", file, line)
			}
		}
	}
	err := apply(run(t, n.helm("template", "root", chart, "--set", "podSecurityContext.runAsUser=0")))
	if len(files) == 0 || err == nil || !strings.Contains(err.Error(), "restricted") {
		t.Errorf("%d files were checked, and for root the server said: %v", len(files), err)
	}
}

func testBadValues(t *testing.T, n *namespace) {
	const external = "nodes.enabled=false,workers.pipelinesConfigMap=mine,kafka.brokers={kafka:9093},"
	for values, want := range map[string]string{
		"nodes.replicas=2":                                         "/nodes/replicas",
		"nodes.restore.enabled=true":                               "set nodes.tier",
		"nodes.replica=5":                                          "'replica' not allowed",
		"nodes.storage.size=50GB":                                  "/nodes/storage/size",
		"nodes.tier.url=history":                                   "/nodes/tier/url",
		"nodes.tier.url=/data/tier":                                "ReadWriteMany",
		"nodes.tier.url=s3://history":                              "either nodes.tier.keysSecret",
		"nodes.tier.keysSecret=store":                              "no bucket",
		"nodes.enabled=false":                                      "set kafka.brokers",
		"kafka.brokers={kafka:9093}":                               "set nodes.enabled=false",
		"nodes.enabled=false,kafka.brokers={kafka}":                "/kafka/brokers/0",
		"nodes.enabled=false,kafka.brokers={kafka:9093}":           "nothing to run",
		"workers.pipelines.clicks.yaml=text":                       "escape the dot",
		"workers.pipelines.clicks=text":                            "ends in .yaml",
		`workers.pipelines.a\.yaml=b,workers.pipelinesConfigMap=c`: "not both",
		external + "kafka.tls.enabled=false,kafka.tls.caSecret=ca": "is off",
		external + "kafka.tls.caSecret=ca,kafka.sasl.user=etl":     "set both",
		external + "kafka.sasl.password=secret":                    "'password' not allowed",
		external + "kafka.tls.enabled=false,kafka.sasl.user=etl,kafka.sasl.passwordSecret=etl,kafka.sasl.mechanism=PLAIN": "unencrypted",
	} {
		if _, err := output(n.helm("template", "millrace", chart, "--set", values)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: want %q, got %v", values, want, err)
		}
	}
	if _, err := output(n.helm("template", "a.b", chart)); err == nil || !strings.Contains(err.Error(), "choose a release name") {
		t.Errorf("a release name with a dot: %v", err)
	}
}

// testSecrets checks that generated secrets outlast an upgrade and a reinstallation, and appear only in Secrets.
func testSecrets(t *testing.T, n *namespace) {
	secrets := func() (all []map[string][]byte) {
		return append(all, n.secret("millrace-auth"), n.secret("millrace-node-tls"), n.secret("millrace-worker-tls"))
	}
	shown := run(t, n.helm("install", "millrace", chart, countPipeline))
	first := secrets()
	shown += run(t, n.helm("upgrade", "millrace", chart, countPipeline, "--set", "workers.replicas=3"))
	upgraded := secrets()
	run(t, n.helm("uninstall", "millrace"))
	shown += run(t, n.helm("install", "millrace", chart, countPipeline))
	if !reflect.DeepEqual(first, upgraded) || !reflect.DeepEqual(first, secrets()) {
		t.Error("the generated secrets have changed")
	}
	shown += run(t, n.kubectl("get", "statefulsets,configmaps,services", "-o", "json"))
	for key, value := range first[0] {
		if len(value) < 32 || strings.Contains(shown, string(value)) || strings.Contains(shown, base64.StdEncoding.EncodeToString(value)) {
			t.Errorf("%s is short, or appears outside its Secret", key)
		}
	}
}
