//go:build linux

package deploy

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/conformance/install"
	"github.com/millrace/millrace/conformance/rig"
)

const (
	unitDir     = "../../docs/systemd"
	unitProgram = "/usr/local/bin/millrace"
)

func TestUnitsAreValid(t *testing.T) {
	analyze, dir := install.Need(t, "systemd-analyze"), t.TempDir()
	units, _ := filepath.Glob(unitDir + "/*.service")
	for i, unit := range units {
		text := strings.ReplaceAll(read(t, unit), unitProgram, rig.Program(t)) // it must exist
		units[i] = filepath.Join(dir, filepath.Base(unit))
		must(t, os.WriteFile(units[i], []byte(text), 0o644))
	}
	// An unknown key is only a warning. Warnings about the machine's own units are not ours.
	out, err := exec.Command(analyze, append([]string{"verify", "--man=no"}, units...)...).CombinedOutput()
	if len(units) < 3 || err != nil || strings.Contains(string(out), "millrace") {
		t.Errorf("%v: %v\n%s", units, err, out)
	}
}

// TestUnits runs a node, a pipeline and a directory of pipelines on one machine, with the shipped environment files.
func TestUnits(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	h := &host{site: s, machine: s.addMachine(), etc: s.mkdir(0o755, 0, 0)}
	h.install("/etc/millrace/admin.password", "first-secret")
	node := h.startUnit("millrace.service", "millrace.env")
	admin := func(command string) (string, error) {
		return s.exec(h.machine, node.container, strings.Fields("millrace "+command+" --user admin --password-file /etc/millrace/admin.password")...)
	}
	await := func(command string, texts ...string) {
		t.Helper()
		s.Await(command, func() error {
			out, err := admin(command)
			return contains(out, err, texts...)
		})
	}
	await("user password etl --create --new-password-file /etc/millrace/admin.password")
	await("acl create --allow User:etl --operation all --topic * --group * --transactional-id *")

	h.install("/etc/millrace/pipelines/one.yaml", generator("one"))
	one := h.startUnit("millrace-pipeline@one.service", "pipeline.env")
	await("consume one --count 1", "1")
	one.process.Stop()

	many := h.loadUnit("millrace-pipelines.service", "pipeline.env")
	dir := many.container.Args[2]
	h.install(dir+"/two.yaml", generator("two"))
	many.process = s.start(h.machine, "pipelines", many.container)
	await("consume two --count 1", "1")
	h.install(dir+"/three.yaml", generator("three"))
	h.reload(many)
	await("consume three --count 1", "1")
	many.process.Stop()
	node.process.Stop()
}

// generator returns a pipeline that writes to the topic of its name.
func generator(name string) string {
	return "pipeline: " + name + `
sources:
  rows: {generate: {rate: 10, fields: [{name: n, kind: int, min: 1, max: 1}]}}
sinks:
  out: {from: rows, topic: ` + name + `, format: json}
`
}

// host stands in for systemd. Like ProtectSystem=strict, it lets a unit write only to its state directory and to /tmp.
type host struct {
	*site
	machine *cluster.Machine
	etc     string // is /etc/millrace
	users   int
}

type unit struct {
	settings  map[string]string
	container container
	process   *cluster.Process
}

func (h *host) install(path, text string) {
	path = h.etc + strings.TrimPrefix(path, "/etc/millrace")
	must(h.t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(h.t, os.WriteFile(path, []byte(text), 0o644))
}

func (h *host) startUnit(name, envFile string) *unit {
	u := h.loadUnit(name, envFile)
	u.process = h.start(h.machine, name, u.container)
	return u
}

// loadUnit gives a unit a user of its own, and the shipped environment file with a password filled in.
func (h *host) loadUnit(name, envFile string) *unit {
	instance := ""
	if before, after, found := strings.Cut(name, "@"); found {
		name, instance = before+"@.service", strings.TrimSuffix(after, ".service")
	}
	settings := assignments(strings.NewReplacer("%i", instance, "%H", "host").Replace(read(h.t, unitDir, name)))
	env := assignments(settings["Environment"] + "\n" + read(h.t, unitDir, envFile))
	if _, wanted := env["MILLRACE_PASSWORD"]; wanted {
		env["MILLRACE_PASSWORD"] = "first-secret"
	}
	h.users++
	id := 60000 + h.users
	c := container{Hostname: "host", UID: id, GID: id, Dir: cmp.Or(settings["WorkingDirectory"], "/"), Args: expand(settings["ExecStart"], env), Mounts: []mount{
		{h.etc, "/etc/millrace", true},
		{h.mkdir(0o700, id, id), "/var/lib/" + settings["StateDirectory"], false},
		{h.mkdir(0o700, id, id), "/tmp", false},
	}}
	for key, value := range env {
		c.Env = append(c.Env, key+"="+value)
	}
	return &unit{settings: settings, container: c}
}

func (h *host) reload(u *unit) {
	args := expand(u.settings["ExecReload"], map[string]string{"MAINPID": strconv.Itoa(u.process.Pid())})
	run(h.t, exec.Command(args[0], args[1:]...))
}

var assignment = regexp.MustCompile(`(?m)^(\w+)="?(.*?)"?$`)

// assignments parses a unit or an environment file. Of a repeated key it keeps the last value.
func assignments(text string) map[string]string {
	values := map[string]string{}
	for _, m := range assignment.FindAllStringSubmatch(strings.ReplaceAll(text, "\\\n", ""), -1) {
		values[m[1]] = m[2]
	}
	return values
}

func expand(command string, env map[string]string) []string {
	return strings.Fields(os.Expand(command, func(name string) string { return env[name] }))
}
