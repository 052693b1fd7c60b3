//go:build linux

package deploy

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/conformance/cluster"
)

// kubelet stands in for the scheduler, the kubelet and the DNS of one namespace. It acts only within await.
// It is stricter than they are: it probes without pause, and a node that crashes fails the test.
type kubelet struct {
	*namespace
	site   *site
	held   map[string]bool   // names of pods that are not scheduled
	pods   map[string]*pod   // by name
	claims map[string]string // directories, by the claim's UID

	misconfigured string // the name of a pod that may refuse its command line
}

// pod is a pod that runs. Each gets a new machine, and so a new address.
type pod struct {
	podObject
	machine *cluster.Machine
	volumes map[string]string // directories, by name
	step    int               // indexes the init containers, then the container
	process *cluster.Process

	started, ready bool
	answered       time.Time // when the process started, or last passed a probe of its life
	terminated     time.Time
}

func newKubelet(n *namespace) *kubelet {
	return &kubelet{namespace: n, site: newSite(n.t), held: map[string]bool{}, pods: map[string]*pod{}, claims: map[string]string{}}
}

// await runs the pods until the condition holds.
func (k *kubelet) await(what string, condition func() error) {
	k.t.Helper()
	began := time.Now()
	k.site.Await(what, func() error {
		if k.t.Failed() {
			k.t.FailNow()
		}
		k.sync()
		return condition()
	})
	k.t.Logf("%4.1f s for %s", time.Since(began).Seconds(), what)
}

// exec is kubectl exec.
func (k *kubelet) exec(name, command string) (string, error) {
	p := k.pods[name]
	return k.site.exec(p.machine, k.container(p, p.Spec.Containers[0]), strings.Fields(command)...)
}

func (k *kubelet) sync() {
	var list struct{ Items []podObject }
	must(k.t, k.call("GET", k.path("pods"), nil, &list))
	for _, o := range list.Items {
		if p := k.pods[o.Metadata.Name]; p != nil {
			p.Metadata = o.Metadata
		} else if !k.held[o.Metadata.Name] {
			k.schedule(o)
		}
	}
	k.publishNames()
	k.refreshVolumes()
	for _, p := range k.pods {
		if p.Metadata.DeletionTimestamp != "" {
			k.terminate(p)
		} else {
			k.supervise(p)
		}
	}
}

func (k *kubelet) schedule(o podObject) {
	p := &pod{podObject: o}
	if !k.createVolumes(p) {
		return
	}
	binding := object{"metadata": object{"name": o.Metadata.Name, "uid": o.Metadata.UID}, "target": object{"name": "machine"}}
	if k.call("POST", k.path("pods/"+o.Metadata.Name+"/binding"), binding, nil) == nil { // else it was deleted meanwhile
		p.machine = k.site.addMachine()
		k.pods[o.Metadata.Name] = p
	}
}

// publishNames gives a headless Service a name for each pod, and any other Service one for all.
func (k *kubelet) publishNames() {
	var list struct{ Items []serviceObject }
	must(k.t, k.call("GET", k.path("services"), nil, &list))
	names := map[string][]string{}
	for _, s := range list.Items {
		for _, p := range k.pods {
			if !s.selects(p.Metadata.Labels) || !p.ready && !s.Spec.PublishNotReadyAddresses {
				continue
			}
			name := s.Metadata.Name + "." + k.name + ".svc.cluster.local"
			if s.Spec.ClusterIP == "None" && p.Spec.Subdomain == s.Metadata.Name {
				name = p.Spec.Hostname + "." + name
			}
			names[name] = append(names[name], p.machine.IP())
			slices.Sort(names[name])
		}
	}
	k.site.publish(names)
}

// supervise starts a pod's containers in turn, repeats one that has failed, and probes the last.
func (k *kubelet) supervise(p *pod) {
	c := slices.Concat(p.Spec.InitContainers, p.Spec.Containers)[p.step]
	initializing := p.step < len(p.Spec.InitContainers)
	if p.process == nil {
		p.process, p.started, p.answered = k.site.start(p.machine, p.Metadata.Name+"."+c.Name, k.container(p, c)), false, time.Now()
	}
	switch status, ended := p.process.Exited(); {
	case p.Spec.RestartPolicy == "Never" && (!ended || status == 0): // it has no probes
	case !ended && !initializing:
		k.setReady(p, k.probe(p, c))
	case ended && initializing && status == 0:
		p.step, p.process = p.step+1, nil
	case ended && status == 2 && p.Metadata.Name == k.misconfigured: // and would at every restart
	case ended && (status != 1 || c.Name == "node" || p.Spec.RestartPolicy == "Never"):
		k.t.Fatalf("%s of %s has ended with status %d", c.Name, p.Metadata.Name, status)
	case ended: // the nodes were out of reach
		k.t.Logf("%s of %s starts again after: %s", c.Name, p.Metadata.Name, p.process.Output())
		k.setReady(p, false)
		p.process = nil
	}
}

// probe reports whether a container is ready, and fails the test if a kubelet would kill it.
func (k *kubelet) probe(p *pod, c containerObject) bool {
	life := c.StartupProbe
	if p.started {
		life = c.LivenessProbe
	}
	if err := k.get(p, c, life); err == nil {
		p.started, p.answered = true, time.Now()
	} else if time.Since(p.answered) > time.Duration(life.PeriodSeconds*life.FailureThreshold)*time.Second {
		k.t.Fatalf("%s would be killed: %v", p.Metadata.Name, err)
	}
	return p.started && k.get(p, c, c.ReadinessProbe) == nil
}

func (k *kubelet) get(p *pod, c containerObject, probe probeObject) error {
	ctx, cancel := context.WithTimeout(k.t.Context(), time.Duration(probe.TimeoutSeconds)*time.Second)
	defer cancel()
	url := fmt.Sprintf("%s://%s:%d%s", strings.ToLower(probe.HTTPGet.Scheme), p.machine.IP(), c.port(probe.HTTPGet.Port), probe.HTTPGet.Path)
	req, err := http.NewRequestWithContext(ctx, "GET", url, nil)
	must(k.t, err)
	// A kubelet verifies no certificate either.
	resp, err := (&http.Transport{DialContext: k.site.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if text, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", resp.Status, text)
	}
	return nil
}

func (k *kubelet) setReady(p *pod, ready bool) {
	if ready == p.ready {
		return
	}
	p.ready = ready
	k.t.Logf("%s %s: ready %v", time.Now().Format(time.TimeOnly), p.Metadata.Name, ready)
	condition := object{"type": "Ready", "status": map[bool]string{true: "True", false: "False"}[ready], "lastTransitionTime": time.Now().UTC().Format(time.RFC3339)}
	must(k.t, k.call("PATCH", k.path("pods/"+p.Metadata.Name+"/status"), object{"status": object{"phase": "Running", "conditions": []object{condition}}}, nil))
}

// terminate stops a deleted pod, which must end cleanly within its grace period.
func (k *kubelet) terminate(p *pod) {
	if p.process != nil {
		if _, ended := p.process.Exited(); !ended && p.terminated.IsZero() {
			k.setReady(p, false)
			p.terminated = time.Now()
			p.process.Terminate()
		}
		status, ended := p.process.Exited()
		if !ended && time.Since(p.terminated) < time.Duration(p.Spec.TerminationGracePeriodSeconds)*time.Second {
			return
		}
		if !ended || p.started && status != 0 {
			k.t.Fatalf("%s has not stopped cleanly: ended %v, status %d", p.Metadata.Name, ended, status)
		}
	}
	must(k.t, k.call("DELETE", k.path("pods/"+p.Metadata.Name+"?gracePeriodSeconds=0"), nil, nil))
	delete(k.pods, p.Metadata.Name)
}

// container translates a container of the pod.
func (k *kubelet) container(p *pod, c containerObject) container {
	ids := p.Spec.SecurityContext
	result := container{Hostname: p.Spec.Hostname, Dir: imageDir, Env: slices.Clone(imageEnv), UID: ids.RunAsUser, GID: ids.RunAsGroup, Groups: []int{ids.FSGroup}}
	var references []string
	for _, e := range c.Env {
		if e.ValueFrom.FieldRef.FieldPath == "metadata.name" {
			e.Value = p.Metadata.Name
		}
		result.Env, references = append(result.Env, e.Name+"="+e.Value), append(references, "$("+e.Name+")", e.Value)
	}
	result.Args = []string{imageProgram}
	for _, arg := range c.Args {
		result.Args = append(result.Args, strings.NewReplacer(references...).Replace(arg))
	}
	for _, m := range c.VolumeMounts {
		result.Mounts = append(result.Mounts, mount{p.volumes[m.Name], m.MountPath, m.ReadOnly})
	}
	return result
}
