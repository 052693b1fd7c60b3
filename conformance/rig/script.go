//go:build unix

package rig

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"
)

// Script is a program that answers each line [function, argument, ...] with {"result": text} or {"error": text}.
// It is safe for concurrent use.
type Script struct {
	mu  sync.Mutex
	in  *json.Encoder
	out *json.Decoder
}

// StartScript starts a program that is killed when the test ends.
func StartScript(t testing.TB, cmd *exec.Cmd) *Script {
	t.Helper()
	cmd.Stderr = os.Stderr
	in, _ := cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	return &Script{in: json.NewEncoder(in), out: json.NewDecoder(out)}
}

// Try returns what a function answers. The test fails if the program has ended.
func (s *Script) Try(t testing.TB, call ...string) (string, error) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	var answer struct{ Result, Error string }
	if err := s.in.Encode(call); err != nil {
		t.Fatal(err)
	}
	if err := s.out.Decode(&answer); err != nil {
		t.Fatalf("%q: %v", call, err)
	}
	if answer.Error != "" {
		return "", fmt.Errorf("%q: %s", call, answer.Error)
	}
	return answer.Result, nil
}
