//go:build linux

package deploy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
)

// site is an isolated network with names, whose machines run containers.
type site struct {
	*cluster.Network
	t                  *testing.T
	dir                string
	program, root, dns string
	machines           int
	started            []started

	mu    sync.Mutex // guards the maps, which clients read
	names map[string][]string
	ports map[string]string // published addresses of the host, and where they lead
}

type started struct {
	name string
	*cluster.Process
}

func newSite(t *testing.T) *site {
	install.Need(t, "ip")
	s := &site{t: t, dir: t.TempDir(), program: rig.Program(t), ports: map[string]string{}}
	s.Network = cluster.NewNetwork(t, true)
	if err := s.CanIsolate(); err != nil {
		install.Missing(t, "containers need namespaces: %v", err)
	}
	s.root, s.dns = s.mkdir(0o755, 0, 0), s.mkdir(0o755, 0, 0)
	s.publish(nil)
	t.Cleanup(func() {
		for _, p := range s.started {
			if t.Failed() {
				lines := slices.DeleteFunc(strings.SplitAfter(p.Output(), "\n"), func(line string) bool { return strings.Contains(line, "client authenticated") })
				t.Logf("%s printed:\n%s", p.name, strings.Join(lines[max(0, len(lines)-15):], ""))
			}
		}
	})
	return s
}

func (s *site) addMachine() *cluster.Machine {
	s.machines++
	return s.AddMachine(fmt.Sprint("m", s.machines))
}

// mkdir returns a new directory.
func (s *site) mkdir(mode fs.FileMode, uid, gid int) string {
	dir, err := os.MkdirTemp(s.dir, "")
	must(s.t, err)
	must(s.t, os.Chown(dir, uid, gid))
	must(s.t, os.Chmod(dir, mode))
	return dir
}

// publish replaces all names and their IP addresses. Like a DNS cache, Go's resolver serves the old ones for some seconds.
func (s *site) publish(names map[string][]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.names != nil && fmt.Sprint(names) == fmt.Sprint(s.names) {
		return
	}
	s.names = names
	hosts := "127.0.0.1 localhost\n"
	for name, ips := range names {
		for _, ip := range ips {
			hosts += ip + " " + name + "\n"
		}
	}
	must(s.t, os.WriteFile(s.dns+"/new", []byte(hosts), 0o644))
	must(s.t, os.Rename(s.dns+"/new", s.dns+"/hosts"))
}

// start starts a container. If the test fails, it shows the end of the output.
func (s *site) start(m *cluster.Machine, name string, c container) *cluster.Process {
	name = fmt.Sprint(name, "#", len(s.started)) // a log of its own
	p := s.spawn(m, name, c)
	s.started = append(s.started, started{name, p})
	return p
}

// exec runs another command in a container's surroundings, and returns its output.
func (s *site) exec(m *cluster.Machine, c container, args ...string) (string, error) {
	c.Args = args
	p := s.spawn(m, "exec", c)
	if status := p.Wait(); status != 0 {
		return "", fmt.Errorf("%s: status %d: %s", strings.Join(args, " "), status, p.Output())
	}
	return p.Output(), nil
}

func (s *site) spawn(m *cluster.Machine, name string, c container) *cluster.Process {
	c.Root, c.Program, c.DNS = s.root, s.program, s.dns
	spec, err := json.Marshal(c)
	must(s.t, err)
	self, err := os.Executable()
	must(s.t, err)
	return m.Supervise(name, self, enterFlag, string(spec))
}

// client returns a maker of clients with TLS and a login.
func (s *site) client(brokers []string, ca []byte, user, password string) clientFunc {
	return func(opts ...kgo.Opt) *kgo.Client {
		return s.ClientOf(brokers, append(opts, kgo.Dialer(s.dialer(ca)), kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))...)
	}
}

// checkLogin checks that an HTTPS address answers with the login, and only with it.
func (s *site) checkLogin(url string, ca []byte, authorization string) {
	s.t.Helper()
	transport := &http.Transport{DialTLSContext: s.dialer(ca), DisableKeepAlives: true}
	for header, want := range map[string]int{"": http.StatusUnauthorized, authorization: http.StatusOK} {
		req, err := http.NewRequestWithContext(s.t.Context(), "GET", url, nil)
		must(s.t, err)
		if header != "" {
			req.Header.Set("Authorization", header)
		}
		s.Await(url, func() error {
			resp, err := transport.RoundTrip(req)
			if err == nil {
				if err = resp.Body.Close(); resp.StatusCode != want {
					err = fmt.Errorf("got %s, want %d", resp.Status, want)
				}
			}
			return err
		})
	}
}

func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

// dialer connects with TLS to a name of the site, or to a published port.
func (s *site) dialer(ca []byte) func(ctx context.Context, network, addr string) (net.Conn, error) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		host, port, _ := net.SplitHostPort(addr)
		s.mu.Lock()
		to, ips := s.ports[addr], s.names[host]
		s.mu.Unlock()
		if len(ips) > 0 {
			to = net.JoinHostPort(ips[rand.IntN(len(ips))], port)
		} else if to == "" {
			return nil, &net.OpError{Op: "dial", Net: network, Err: &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}}
		}
		conn, err := s.Dial(ctx, network, to)
		if err != nil {
			return nil, err
		}
		return tls.Client(conn, &tls.Config{RootCAs: roots, ServerName: host}), nil
	}
}

// checkQuiet fails the test if a process has complained about the modes of its secrets, or has printed one.
func (s *site) checkQuiet(secrets ...string) {
	for _, p := range s.started {
		for _, text := range append(secrets, "chmod 600", "permission denied", "read-only file system") {
			if strings.Contains(p.Output(), text) {
				s.t.Errorf("%s has printed %q", p.name, text)
			}
		}
	}
}

// tool returns a command of one of the programs from conda-forge. It sees none of the developer's configuration.
func tool(t *testing.T, home, name string, args ...string) *exec.Cmd {
	prefix := install.Conda(t, "kubernetes-helm=4", "kubernetes-server=1.34", "kubernetes-client=1.34", "etcd", "docker-compose")
	cmd := exec.CommandContext(t.Context(), filepath.Join(prefix, "bin", name), args...)
	cmd.Env = []string{"HOME=" + home, "KUBECONFIG=" + filepath.Join(home, "kubeconfig")}
	return cmd
}

// output runs a command and returns its standard output. An error includes all that it has printed.
func output(cmd *exec.Cmd) (string, error) {
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", strings.Join(cmd.Args, " "), err, &stdout, &stderr)
	}
	return stdout.String(), nil
}

func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := output(cmd)
	must(t, err)
	return out
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return string(text)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// contains returns an error unless a command has succeeded and printed all the texts.
func contains(out string, err error, texts ...string) error {
	for _, text := range texts {
		if err == nil && !strings.Contains(out, text) {
			err = fmt.Errorf("%q is missing in:\n%s", text, out)
		}
	}
	return err
}
