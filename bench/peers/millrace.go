package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"strings"
	"syscall"

	"github.com/millrace/millrace/cli"
)

// roleEnv makes this program a side: Millrace's "engine", its "node" or one "command". profileEnv is -cpuprofile.
const (
	roleEnv    = "MILLRACE_PEERS_ROLE"
	profileEnv = "MILLRACE_PEERS_PROFILE"
)

// folder holds the files of a job that has several pipelines.
const folder = "pipelines"

// self returns the command that runs this program in a role.
func self(role, profile string) *exec.Cmd {
	exe, err := os.Executable()
	cmd := exec.Command(exe)
	cmd.Env, cmd.Err = append(os.Environ(), roleEnv+"="+role, profileEnv+"="+profile), err
	return cmd
}

// commandLine returns a command of millrace that runs in dir.
func commandLine(dir string, args ...string) *exec.Cmd {
	cmd := self("command", "")
	cmd.Dir, cmd.Args = dir, append(cmd.Args, args...)
	return cmd
}

// serve answers the commands of a process. A job is the command line that a user would run.
func serve(role string) error {
	if role == "command" {
		if err := profile(strings.TrimSuffix(os.Args[2], ".yaml")); err != nil { // query WORK.yaml
			return err
		}
		status := cli.Main(os.Args[1:])
		pprof.StopCPUProfile()
		os.Exit(status)
	}
	var work string
	stop := func() {}
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		switch w := strings.Split(in.Text(), "\t"); w[0] {
		case "start":
			debug.FreeOSMemory() // a job neither pays for the last one's garbage, nor gets its pages
			work = w[2]
			dir, brokers := w[3], w[4]
			args := []string{"run", filepath.Join(dir, work+".yaml"), "--quiet", "--brokers", brokers}
			if _, err := os.Stat(filepath.Join(dir, folder)); err == nil {
				args[1] = filepath.Join(dir, folder)
			}
			if role == "node" {
				args = append([]string{"server", "--listen", brokers}, os.Args[1:]...)
			}
			if w[6] != "none" {
				args = append(args, "--admin-token-file", filepath.Join(dir, "token"))
			}
			stop = background(append(args, "--data", filepath.Join(dir, "data"), "--admin-listen", w[6], "--registry-listen", "none"))
		case "measure":
			if err := profile(work + strings.Join(w[1:], "")); err != nil {
				return err
			}
		case "measured":
			pprof.StopCPUProfile()
		case "allocated": // answered in bytes
			var stats runtime.MemStats
			runtime.ReadMemStats(&stats)
			fmt.Println(stats.TotalAlloc)
			continue
		case "stop":
			pprof.StopCPUProfile()
			stop()
		}
		var used syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
			return err
		}
		fmt.Println(used.Utime.Nano() + used.Stime.Nano())
	}
	return nil
}

// background runs a command of millrace until stop is called. If it ends sooner, so does the process.
func background(args []string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		status := cli.Run(ctx, args, strings.NewReader(""), os.Stderr, os.Stderr)
		if ctx.Err() == nil {
			os.Exit(status)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// profile starts a work's CPU profile, if one is wanted. The file stays open until the process ends.
func profile(work string) error {
	prefix := os.Getenv(profileEnv)
	if prefix == "" {
		return nil
	}
	pprof.StopCPUProfile()
	f, err := os.Create(prefix + "." + work)
	if err != nil {
		return err
	}
	return pprof.StartCPUProfile(f)
}
