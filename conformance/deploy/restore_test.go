//go:build linux

package deploy

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"
)

// testRestore loses all volumes, lets the nodes found an empty cluster, and then follows the manual.
func testRestore(t *testing.T, k *kubelet) {
	const first = "millrace-node-0"
	shared := object{"accessModes": []string{"ReadWriteMany"}, "resources": object{"requests": object{"storage": "1Gi"}}}
	must(t, k.call("POST", k.path("persistentvolumeclaims"), object{"metadata": object{"name": "history"}, "spec": shared}, nil))
	install := []string{"install", "millrace", chart, countPipeline, "--values=testdata/values/tier-directory.yaml",
		`--set=nodes.minReadySeconds=0,workers.minReadySeconds=0,nodes.config.backup\.interval\.ms=2000,nodes.config.log\.retention\.check\.interval\.ms=1000`}
	run(t, k.helm(install...))
	k.await("the installation", k.rolledOut("millrace-node", "millrace-worker"))
	k.awaitCommand(first, "millrace cluster wait --max-wait 15s")
	k.awaitCommand("millrace-worker-0", "millrace pipeline status count", "millrace-worker-0", "millrace-worker-1")
	client := k.site.client([]string{"millrace.restore.svc.cluster.local:9093"}, k.secret("millrace-node-tls")["ca.crt"], "admin", string(k.secret("millrace-auth")["admin-password"]))
	load := startLoad(t, client)
	for range 3 {
		k.awaitBackup(first)
	}
	load.finish()
	lost := k.awaitBackup(first)

	k.removeWithVolumes()
	run(t, k.helm(append(install, "--set=workers.replicas=0")...))
	k.await("an empty cluster", k.rolledOut("millrace-node"))
	k.awaitBackup(first)
	for name, p := range k.pods {
		k.awaitCommand(name, "millrace cluster info", "millrace cluster restore", "--cluster "+lost)
		k.await("the log of "+name, func() error { return contains(p.process.Output(), nil, "--cluster "+lost) })
	}

	k.removeWithVolumes()
	run(t, k.helm(append(install, "--set=nodes.restore.enabled=true", "--set=nodes.restore.args={--cluster="+lost+"}")...))
	k.await("the restore", func() error {
		p := k.pods["millrace-restore"]
		if p == nil || len(k.pods) > 1 {
			return errors.New("its pod is not the only one")
		}
		return contains(p.process.Output(), nil, "restored the backup")
	})
	run(t, k.helm("upgrade", "millrace", chart, "--reuse-values", "--set=nodes.restore.enabled=false"))
	k.await("the restored cluster", k.rolledOut("millrace-node", "millrace-worker"))
	k.awaitCommand(first, "millrace cluster wait --nodes 3 --max-wait 15s")
	k.awaitCommand(first, "millrace cluster rebalance --yes")
	k.awaitBackup(first)
	k.awaitCommand(first, "millrace cluster info", lost, "problems    none")
	for _, topic := range []string{"in", "copies"} {
		k.await("each row once in "+topic, load.once(topic))
	}
	k.await("the counts", load.counted("counts"))
}

// awaitBackup waits for a backup that is newer than the call, and returns the cluster's id.
func (k *kubelet) awaitBackup(pod string) string {
	var info struct {
		ID     string
		Backup struct{ Time time.Time }
	}
	since := time.Now()
	k.await("a backup", func() error {
		out, err := k.exec(pod, "millrace cluster info -o json")
		if err == nil {
			err = json.Unmarshal([]byte(out), &info)
		}
		if err == nil && !info.Backup.Time.After(since) {
			err = errors.New(out)
		}
		return err
	})
	return info.ID
}

// removeWithVolumes kills all pods, and leaves only the Secrets and the tier.
func (k *kubelet) removeWithVolumes() {
	const release = "--selector=app.kubernetes.io/instance=millrace"
	for _, p := range k.pods {
		p.process.Kill()
		p.process = nil
	}
	run(k.t, k.helm("uninstall", "millrace"))
	run(k.t, k.kubectl("delete", "pods,pvc", release, "--wait=false")) // no garbage collector removes the pods here
	k.await("the removal", func() error {
		if left := run(k.t, k.kubectl("get", "pods,pvc", release, "--output=name")); left != "" {
			return fmt.Errorf("these are left: %s", left)
		}
		return nil
	})
}
