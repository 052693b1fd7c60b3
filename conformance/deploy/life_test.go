//go:build linux

package deploy

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// testLife takes a release through what the manual describes, under load.
func testLife(t *testing.T, k *kubelet) {
	// Without minReadySeconds, the probe alone paces a rollout.
	install := []string{"upgrade", "--install", "millrace", chart, countPipeline, `--set=nodes.minReadySeconds=0,workers.minReadySeconds=0,nodes.config.num\.partitions=6`}
	k.startInAnyOrder(install)
	auth := k.secret("millrace-auth")
	ca, password := k.secret("millrace-node-tls")["ca.crt"], string(auth["admin-password"])
	client := k.site.client([]string{"millrace.life.svc.cluster.local:9093"}, ca, "admin", password)
	k.awaitCommand("millrace-node-0", "millrace cluster wait --max-wait 15s")
	k.awaitCommand("millrace-worker-0", "millrace pipeline status count", "millrace-worker-0", "millrace-worker-1")
	if _, err := k.exec("millrace-worker-0", "millrace user create anna"); err == nil || !strings.Contains(err.Error(), "CLUSTER_AUTHORIZATION_FAILED") {
		t.Errorf("a worker creates a user: %v", err)
	}
	load := startLoad(t, client)

	k.upgradeWithBadSetting(install)
	auth = k.changeSecrets("node-secret", "console-token")
	before := k.uids()
	install = append(install, "--set-string=nodes.podAnnotations.restarted=1,workers.podAnnotations.restarted=1")
	run(t, k.helm(install...))
	k.await("a rolling restart", k.rolledOut("millrace-node", "millrace-worker"))
	for name, uid := range k.uids() {
		if before[name] == uid {
			t.Errorf("%s has not restarted", name)
		}
	}

	k.wipeFirstNode(kadm.NewClient(client()))

	before = k.uids()
	run(t, k.helm(append(install, copyPipeline, "--set=nodes.replicas=4")...))
	k.installWorkersAlone(auth["workers-password"])
	k.await("a fourth node, and the workers of another release", k.rolledOut("millrace-node", "alone-millrace-worker"))
	for name, uid := range before {
		if k.uids()[name] != uid {
			t.Errorf("%s has restarted for a further node or pipeline", name)
		}
	}

	load.finish()
	for _, topic := range []string{"in", "copies", "copy-out", "alone-out"} {
		k.await("each row once in "+topic, load.once(topic))
	}
	k.await("the counts", load.counted("counts"))
	k.awaitCommand("millrace-node-3", "millrace cluster wait --max-wait 15s")
	k.site.checkLogin("https://millrace.life.svc.cluster.local:8081/subjects", ca, basic("admin", password))
	k.site.checkLogin("https://millrace-node-1.millrace-node.life.svc.cluster.local:9644/v1/query?source=counts", ca, basic("admin", password))
	k.site.checkLogin("https://millrace-worker-1.millrace-worker.life.svc.cluster.local:9640/v1/query?source=counts", k.secret("millrace-worker-tls")["ca.crt"], "Bearer "+string(auth["console-token"]))
	k.site.checkQuiet(password, string(auth["workers-password"]), string(auth["node-secret"]), string(auth["console-token"]))
}

// startInAnyOrder starts the workers first, and then one node after the other.
func (k *kubelet) startInAnyOrder(install []string) {
	var nodes []string
	for _, i := range rand.Perm(3) {
		name := fmt.Sprint("millrace-node-", i)
		nodes, k.held[name] = append(nodes, name), true
	}
	run(k.t, k.helm(install...))
	for _, name := range nodes {
		for other, p := range k.pods {
			if p.ready {
				k.t.Fatalf("%s is ready before %s has started", other, name)
			}
		}
		delete(k.held, name)
		k.await(name+" to start", func() error {
			if p := k.pods[name]; p == nil || !p.started {
				return errors.New("it has not passed its startup probe")
			}
			return nil
		})
	}
	k.await("the installation", k.rolledOut("millrace-node", "millrace-worker"))
}

// upgradeWithBadSetting leaves a rollout stuck at its first pod.
func (k *kubelet) upgradeWithBadSetting(install []string) {
	const last = "millrace-node-2"
	k.misconfigured = last
	run(k.t, k.helm(append(install, `--set=nodes.config.no\.such\.setting=1`)...))
	k.await("a node to refuse a setting", func() error {
		if p := k.pods[last]; p != nil && p.process != nil && strings.Contains(p.process.Output(), "no.such.setting") {
			return nil
		}
		return errors.New("it has not said so")
	})
}

// changeSecrets gives keys of the generated Secret new values, and returns all.
func (k *kubelet) changeSecrets(keys ...string) map[string][]byte {
	values := object{}
	for _, key := range keys {
		values[key] = fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64())
	}
	must(k.t, k.call("PATCH", k.path("secrets/millrace-auth"), object{"stringData": values}, nil))
	return k.secret("millrace-auth")
}

// wipeFirstNode replaces the volume of node 0. While that is away, the disruption budget protects the others.
func (k *kubelet) wipeFirstNode(admin *kadm.Client) {
	const first = "millrace-node-0"
	before, err := admin.BrokerMetadata(k.t.Context())
	must(k.t, err)
	volume := k.pods[first].volumes["data"]
	evict := func(name, query string) error {
		return k.call("POST", k.path("pods/"+name+"/eviction"+query), object{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": object{"name": name}}, nil)
	}
	run(k.t, k.kubectl("delete", "pvc", "data-"+first, "--wait=false"))
	k.await("an eviction", func() error { return evict(first, "") })
	k.held[first] = true
	k.await("the budget to refuse another", func() error {
		if err := evict("millrace-node-1", "?dryRun=All"); k.pods[first] != nil || err == nil || !strings.Contains(err.Error(), "disruption budget") {
			return fmt.Errorf("the first pod runs, or the eviction's result is: %v", err)
		}
		return nil
	})
	delete(k.held, first)
	k.await("the wiped node to join", func() error {
		if p := k.pods[first]; p == nil || !p.ready {
			return errors.New("it is not ready")
		}
		return nil
	})
	if k.pods[first].volumes["data"] == volume {
		k.t.Fatal("the node has kept its volume")
	}
	k.awaitCommand(first, "millrace cluster wait --max-wait 15s") // fails if the seeds belong to two clusters
	k.awaitCommand(first, "millrace cluster info -o json", before.Cluster)
}

// installWorkersAlone installs a release without nodes, for which the first one is an existing Kafka.
func (k *kubelet) installWorkersAlone(password []byte) {
	must(k.t, k.call("POST", k.path("secrets"), object{"metadata": object{"name": "etl"}, "data": object{"password": password}}, nil))
	run(k.t, k.helm("install", "alone", chart, copyPipeline,
		"--set=nodes.enabled=false,workers.replicas=1,workers.minReadySeconds=0,workers.env[0].name=COPY,workers.env[0].value=alone",
		"--set=kafka.brokers={millrace.life.svc.cluster.local:9093},kafka.tls.caSecret=millrace-node-tls,kafka.sasl.user=workers,kafka.sasl.passwordSecret=etl"))
}

// awaitCommand repeats a command in a pod until it succeeds and prints the texts.
func (k *kubelet) awaitCommand(pod, command string, texts ...string) {
	k.t.Helper()
	k.await(command, func() error {
		out, err := k.exec(pod, command)
		return contains(out, err, texts...)
	})
}

// rolledOut returns the condition of kubectl rollout status.
func (k *kubelet) rolledOut(sets ...string) func() error {
	return func() error {
		for _, name := range sets {
			var s struct {
				Metadata struct{ Generation int }
				Spec     struct{ Replicas int }
				Status   struct {
					ObservedGeneration, AvailableReplicas, UpdatedReplicas int
					CurrentRevision, UpdateRevision                        string
				}
			}
			must(k.t, k.call("GET", "/apis/apps/v1/namespaces/"+k.name+"/statefulsets/"+name, nil, &s))
			if is := s.Status; is.ObservedGeneration != s.Metadata.Generation || is.CurrentRevision != is.UpdateRevision || min(is.AvailableReplicas, is.UpdatedReplicas) != s.Spec.Replicas {
				return fmt.Errorf("%s is at %+v", name, is)
			}
		}
		return nil
	}
}

func (k *kubelet) uids() map[string]string {
	uids := map[string]string{}
	for name, p := range k.pods {
		uids[name] = p.Metadata.UID
	}
	return uids
}
