//go:build linux

package deploy

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

const chart = "../../deploy/helm/millrace"

// controlPlane is etcd, kube-apiserver and the controllers that the chart relies on, on loopback.
type controlPlane struct {
	home, url string
	http      *http.Client
}

func startControlPlane(t *testing.T) *controlPlane {
	home, port, etcd := t.TempDir(), rig.FreePort(t), "http://127.0.0.1:"+rig.FreePort(t)
	in := func(name string) string { return filepath.Join(home, name) }
	start := func(name string, args ...string) *rig.Process {
		return rig.Start(t, name, func() *exec.Cmd { return tool(t, home, name, args...) })
	}
	rig.Must(t, "cert", "init", "--dir", home)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(read(t, in("ca.pem"))))
	p := &controlPlane{home, "https://127.0.0.1:" + port, &http.Client{Timeout: testwait.Limit, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}}
	must(t, os.WriteFile(in("tokens.csv"), []byte("test,admin,1,system:masters\n"), 0o600))
	must(t, os.WriteFile(in("kubeconfig"), fmt.Appendf(nil, `{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"clusters": [{"name": "test", "cluster": {"server": %q, "certificate-authority": "ca.pem"}}],
		"users": [{"name": "test", "user": {"token": "test"}}],
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}`, p.url), 0o600))

	start("etcd", "--data-dir", in("etcd"), "--unsafe-no-fsync", "--listen-client-urls", etcd, "--advertise-client-urls", etcd, "--listen-peer-urls", "http://127.0.0.1:"+rig.FreePort(t))
	rig.AwaitPort(t, etcd[len("http://"):])
	server := start("kube-apiserver", "--etcd-servers", etcd, "--bind-address", "127.0.0.1", "--advertise-address", "127.0.0.1", "--secure-port", port,
		"--endpoint-reconciler-type", "none", "--tls-cert-file", in("server.pem"), "--tls-private-key-file", in("server.key"), "--token-auth-file", in("tokens.csv"),
		"--service-account-issuer", "test", "--service-account-key-file", in("client.pem"), "--service-account-signing-key-file", in("client.key"))
	rig.Until(t, func() error {
		if server.Ended() {
			t.Fatal("kube-apiserver has ended")
		}
		return p.call("GET", "/readyz", nil, nil)
	})
	start("kube-controller-manager", "--kubeconfig", in("kubeconfig"), "--secure-port", "0", "--leader-elect=false",
		"--controllers", "statefulset,disruption,serviceaccount,pvc-protection")
	return p
}

// call sends a request with a body of JSON, and decodes the answer into result unless that is nil.
func (p *controlPlane) call(method, path string, body, result any) error {
	var text []byte
	if body != nil {
		text, _ = json.Marshal(body)
	}
	req, err := http.NewRequest(method, p.url+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer test")
	req.Header.Set("Content-Type", "application/json")
	if method == "PATCH" {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := p.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch text, err = io.ReadAll(resp.Body); {
	case err == nil && resp.StatusCode >= 300:
		return fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, text)
	case err == nil && result != nil:
		return json.Unmarshal(text, result)
	}
	return err
}

type object = map[string]any

// namespace is a Kubernetes namespace that enforces the Pod Security level "restricted".
type namespace struct {
	*controlPlane
	t    *testing.T
	name string
}

func (p *controlPlane) newNamespace(t *testing.T, name string) *namespace {
	labels := object{"pod-security.kubernetes.io/enforce": "restricted", "pod-security.kubernetes.io/warn": "restricted"}
	must(t, p.call("POST", "/api/v1/namespaces", object{"metadata": object{"name": name, "labels": labels}}, nil))
	return &namespace{p, t, name}
}

// path returns the path of a resource of the core group, such as "pods/NAME".
func (n *namespace) path(resource string) string {
	return "/api/v1/namespaces/" + n.name + "/" + resource
}

func (n *namespace) helm(args ...string) *exec.Cmd {
	return tool(n.t, n.home, "helm", append(args, "--namespace", n.name)...)
}

func (n *namespace) kubectl(args ...string) *exec.Cmd {
	return tool(n.t, n.home, "kubectl", append(args, "--namespace", n.name)...)
}

func (n *namespace) secret(name string) map[string][]byte {
	n.t.Helper()
	var s struct{ Data map[string][]byte }
	must(n.t, n.call("GET", n.path("secrets/"+name), nil, &s))
	return s.Data
}
