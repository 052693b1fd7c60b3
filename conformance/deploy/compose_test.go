//go:build linux

package deploy

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/cluster"
)

func TestCompose(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	p.start("worker-user") // before the nodes that it waits for
	p.start("worker-acl")
	nodes := []string{"node1", "node2", "node3"}
	for _, i := range rand.Perm(3) {
		p.start(nodes[i])
	}
	p.start("worker")
	for _, name := range append(nodes, "worker") {
		p.awaitHealthy(name)
	}
	p.awaitCommand("node1", "millrace cluster wait --max-wait 15s")
	p.awaitCommand("node1", "millrace topic create in --partitions 6")
	ca, password := []byte(read(t, p.dir, "secrets/nodes/ca.pem")), strings.TrimSpace(read(t, p.dir, "secrets/admin-password"))
	load := startLoad(t, p.client([]string{"localhost:19091", "localhost:19092", "localhost:19093"}, ca, "admin", password))
	must(t, os.WriteFile(filepath.Join(p.dir, "pipelines/count.yaml"), []byte(read(t, "testdata/count.yaml")), 0o644))

	for _, name := range []string{"node3", "node2", "node1"} {
		p.Services[name].process.Stop()
		if name == "node1" {
			delete(p.volumes, "node1")
		}
		p.start(name)
		p.awaitHealthy(name)
	}
	p.awaitCommand("node1", "millrace cluster wait --max-wait 15s")

	load.finish()
	p.Await("each row once", load.once("in"))
	p.Await("each row's copy", load.once("copies"))
	p.Await("the counts", load.counted("counts"))
	p.awaitCommand("worker", "millrace consume page-views --count 1", "views")
	p.checkLogin("https://localhost:9644/v1/query?source=counts", ca, basic("admin", password))
	p.checkLogin("https://localhost:8081/subjects", ca, basic("admin", password))
	p.checkLogin("https://localhost:9640/v1/query?source=counts", []byte(read(t, p.dir, "secrets/worker/ca.pem")), "Bearer "+strings.TrimSpace(read(t, p.dir, "secrets/console-token")))
	p.Services["worker"].process.Stop()
	p.checkQuiet(password)
}

// project stands in for the container engine. It runs what docker-compose config makes of the file.
type project struct {
	*site            `json:"-"`
	dir              string
	volumes          map[string]string // directories, by name
	Services         map[string]*service
	Secrets, Configs map[string]struct{ File string }
}

type service struct {
	Entrypoint, Command []string
	User                string
	Environment         map[string]string
	DependsOn           map[string]struct{ Condition string } `json:"depends_on"`
	Healthcheck         struct{ Test []string }
	Tmpfs               []string
	Secrets, Configs    []struct{ Source, Target string }
	Volumes             []struct {
		Type, Source, Target string
		ReadOnly             bool `json:"read_only"`
	}
	Ports []struct {
		HostIP    string `json:"host_ip"`
		Published string
		Target    int
	}

	machine   *cluster.Machine
	container container
	process   *cluster.Process
}

// newProject copies the directory, and follows the manual up to docker compose up.
func newProject(t *testing.T) *project {
	p := &project{site: newSite(t), dir: t.TempDir(), volumes: map[string]string{}}
	must(t, os.CopyFS(p.dir, os.DirFS("../../deploy/compose")))
	must(t, os.RemoveAll(filepath.Join(p.dir, "secrets"))) // the developer's own
	bin := t.TempDir()
	must(t, os.Symlink(p.program, filepath.Join(bin, "millrace")))
	createSecrets := func() string {
		cmd := exec.Command("sh", "-c", `umask 077; sh "$0"`, filepath.Join(p.dir, "create-secrets.sh"))
		cmd.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH")}
		run(t, cmd)
		return read(t, p.dir, "secrets/admin-password") + read(t, p.dir, "secrets/nodes/server.key")
	}
	if first := createSecrets(); createSecrets() != first {
		t.Error("a second run has changed the secrets")
	}
	if info, err := os.Stat(filepath.Join(p.dir, "secrets")); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("other users can reach the secrets: %v, %v", info, err)
	}
	must(t, json.Unmarshal([]byte(run(t, tool(t, bin, "docker-compose", "-f", filepath.Join(p.dir, "compose.yaml"), "config", "--format", "json"))), p))
	names := map[string][]string{}
	for name, s := range p.Services {
		s.machine = p.addMachine()
		names[name] = []string{s.machine.IP()}
		for _, port := range s.Ports {
			if p.ports["localhost:"+port.Published] = fmt.Sprint(s.machine.IP(), ":", port.Target); port.HostIP != "127.0.0.1" {
				t.Errorf("%s publishes port %s beyond loopback", name, port.Published)
			}
		}
	}
	p.publish(names)
	return p
}

// start starts a service once those that it depends on have completed.
func (p *project) start(name string) {
	s := p.Services[name]
	for other := range s.DependsOn {
		for attempts := 0; p.Services[other].process.Wait() != 0; attempts++ {
			if attempts == 5 {
				p.t.Fatalf("%s keeps failing", other)
			}
			p.start(other)
		}
	}
	s.container = p.translate(name, s)
	s.process = p.site.start(s.machine, name, s.container)
}

func (p *project) translate(name string, s *service) container {
	c := container{Hostname: name, Dir: imageDir, Env: slices.Clone(imageEnv), Args: slices.Concat(s.Entrypoint, s.Command)}
	if s.Entrypoint == nil {
		c.Args = slices.Insert(c.Args, 0, imageProgram)
	}
	_, err := fmt.Sscanf(s.User, "%d:%d", &c.UID, &c.GID)
	must(p.t, err)
	for key, value := range s.Environment {
		c.Env = append(c.Env, key+"="+value)
	}
	for _, tmpfs := range s.Tmpfs {
		target, _, _ := strings.Cut(tmpfs, ":")
		c.Mounts = append(c.Mounts, mount{p.mkdir(0o777|fs.ModeSticky, 0, 0), target, false})
	}
	for _, f := range s.Secrets {
		c.Mounts = append(c.Mounts, mount{p.Secrets[f.Source].File, f.Target, true})
	}
	for _, f := range s.Configs {
		c.Mounts = append(c.Mounts, mount{p.Configs[f.Source].File, f.Target, true})
	}
	for _, v := range s.Volumes {
		if v.Type == "volume" {
			if p.volumes[v.Source] == "" {
				p.volumes[v.Source] = p.mkdir(0o755, imageUser, imageUser) // like the image's /data
			}
			v.Source = p.volumes[v.Source]
		}
		c.Mounts = append(c.Mounts, mount{v.Source, v.Target, v.ReadOnly})
	}
	return c
}

func (p *project) awaitHealthy(name string) {
	p.t.Helper()
	p.awaitCommand(name, strings.Join(p.Services[name].Healthcheck.Test[1:], " "))
}

// awaitCommand repeats a command in a service's container until it succeeds and prints the texts.
func (p *project) awaitCommand(name, command string, texts ...string) {
	p.t.Helper()
	s := p.Services[name]
	p.Await(name+": "+command, func() error {
		if status, ended := s.process.Exited(); ended {
			p.t.Fatalf("%s has ended with status %d", name, status)
		}
		out, err := p.exec(s.machine, s.container, strings.Fields(command)...)
		return contains(out, err, texts...)
	})
}
