package examples

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

var (
	// tutorialBlock matches a fenced block and the line of text before it.
	tutorialBlock = regexp.MustCompile("(?m)(?:^(.*)\n\n)?^```(\\w+)\n((?s:.*?))^```$")
	// namedFile matches the end of a line that says which file the next block is for.
	namedFile = regexp.MustCompile("`([^`]+)`:$")
	// varying matches what differs between two runs: ports, durations, and the time of a message, which the page omits.
	varying = regexp.MustCompile(`127\.0\.0\.1:\d+|\([\d.]+[µm]?s\)|time=\S+|…`)
	brokers = regexp.MustCompile(`can connect to ([\d.:]+);`)
	// needsLog matches the commands that connect to brokers.
	needsLog = regexp.MustCompile(`produce|consume|query \w+[: ]`)
)

// TestTutorial follows the tutorial as a reader would: it saves and edits the files,
// types each command into a shell, and compares what it prints with the page.
func TestTutorial(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/guide/tutorial.md")
	if err != nil {
		t.Fatal(err)
	}
	r := newReader(t)
	typed := 0
	for _, block := range tutorialBlock.FindAllStringSubmatch(string(page), -1) {
		lead, language, text := block[1], block[2], block[3]
		if language != "console" {
			r.edit(lead, language, text)
			continue
		}
		for _, step := range strings.Split("\n"+text, "\n$ ")[1:] {
			command, shown, _ := strings.Cut(step, "\n")
			r.enter(command, shown)
			typed++
		}
	}
	if want := strings.Count(string(page), "\n$ "); typed == 0 || typed != want {
		t.Errorf("typed %d of the page's %d commands", typed, want)
	}
}

// A reader has an empty directory and a shell in which millrace is this test binary.
// Its pipelines listen on free ports instead of the default ones.
type reader struct {
	t        *testing.T
	dir, bin string
	job      *exec.Cmd // the command in the background
	brokers  string    // where job listens
}

func newReader(t *testing.T) *reader {
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip("needs sh")
	}
	r := &reader{t: t, dir: t.TempDir(), bin: t.TempDir()}
	self, err := os.Executable()
	r.must(err)
	r.must(os.Symlink(self, filepath.Join(r.bin, "millrace")))
	t.Cleanup(func() {
		if r.job != nil {
			_, _ = r.job.Process.Kill(), r.job.Wait()
		}
	})
	return r
}

// edit saves a block in the file that lead names, appends it, or applies it as a diff
// whose lines come in pairs.
func (r *reader) edit(lead, language, text string) {
	name := namedFile.FindStringSubmatch(lead)
	if name == nil {
		r.t.Fatalf("%q names no file for\n%s", lead, text)
	}
	file := r.read(name[1])
	switch {
	case language == "diff":
		for _, pair := range regexp.MustCompile(`(?m)^-(.*)\n\+(.*)$`).FindAllStringSubmatch(text, -1) {
			if strings.Count(file, pair[1]) != 1 {
				r.t.Fatalf("%s does not have exactly one line %q", name[1], pair[1])
			}
			file = strings.Replace(file, pair[1], pair[2], 1)
		}
	case strings.Contains(lead, "Append"):
		file += text
	default:
		file = text
	}
	r.must(os.WriteFile(filepath.Join(r.dir, name[1]), []byte(file), 0o644))
}

// enter runs a command and checks that it prints what is shown.
func (r *reader) enter(command, shown string) {
	if job, ok := strings.CutSuffix(command, " &"); ok {
		r.start(job)
		return
	}
	// A reader is slower than the pipeline, so a command that only looks can be repeated.
	looks := strings.HasPrefix(command, "millrace consume ") || strings.HasPrefix(command, "millrace query ") || strings.HasPrefix(command, "head ")
	normal := func(s string) string { return varying.ReplaceAllString(strings.TrimSpace(s), "") }
	check(r.t, looks, func() error {
		printed, err := r.shell(command).CombinedOutput()
		if err == nil && normal(string(printed)) == normal(shown) {
			return nil
		}
		return fmt.Errorf("$ %s\nprinted (%v)\n%s\nthe page shows\n%s\nrun.log:\n%s", command, err, printed, shown, r.read("run.log"))
	})
	if strings.HasPrefix(command, "kill ") {
		err := r.job.Wait()
		r.job = nil
		if killed := strings.Contains(command, "-9"); killed != (err != nil) {
			r.t.Fatalf("after %s the pipeline ended with %v:\n%s", command, err, r.read("run.log"))
		}
	}
}

// start runs a pipeline in the background and waits until it has logged its address.
func (r *reader) start(command string) {
	r.must(os.RemoveAll(filepath.Join(r.dir, "run.log")))
	job := r.shell("exec " + command)
	r.must(job.Start())
	r.job = job
	testwait.For(r.t, func() error {
		if said := r.read("run.log"); !brokers.MatchString(said) {
			return fmt.Errorf("%s has not started:\n%s", command, said)
		}
		return nil
	})
	r.brokers = brokers.FindStringSubmatch(r.read("run.log"))[1]
}

func (r *reader) shell(command string) *exec.Cmd {
	env := append(os.Environ(), "PATH="+r.bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	if strings.HasPrefix(command, "millrace query ") && !strings.Contains(command, "--as-pipeline") {
		command += " -o text" // as on a terminal
	}
	if strings.Contains(command, "millrace run ") {
		command += " --listen 127.0.0.1:0 --admin-listen 127.0.0.1:0 --registry-listen 127.0.0.1:0"
	} else if r.job != nil {
		command = strings.ReplaceAll(command, "$!", strconv.Itoa(r.job.Process.Pid))
		env = append(env, "MILLRACE_BROKERS="+r.brokers)
	} else if needsLog.MatchString(command) {
		r.t.Fatalf("no pipeline runs for %s", command) // it would reach the developer's own broker
	}
	cmd := exec.Command("sh", "-c", command)
	cmd.Dir, cmd.Env = r.dir, env
	return cmd
}

// read returns a file's text, or nothing if it does not exist yet.
func (r *reader) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(r.dir, name))
	return string(text)
}

func (r *reader) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// check ends the test unless a command prints what its page shows. One that only looks is repeated until it does.
func check(t *testing.T, looks bool, command func() error) {
	t.Helper()
	if looks {
		testwait.For(t, command)
	} else if err := command(); err != nil {
		t.Fatal(err)
	}
}
