//go:build unix

package debezium

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// start runs a server until stop is called or the test ends. What it says is printed if the test
// fails, which it does if the server ends by itself.
func start(t *testing.T, name string, cmd *exec.Cmd, signal os.Signal) (stop func()) {
	t.Helper()
	said, err := os.Create(filepath.Join(t.TempDir(), "said"))
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stopping, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		err := cmd.Wait()
		select {
		case <-stopping:
		default:
			t.Errorf("%s ended: %v", name, err)
		}
	}()
	stop = sync.OnceFunc(func() {
		close(stopping)
		_ = cmd.Process.Signal(signal)
		<-ended
	})
	t.Cleanup(func() {
		stop()
		_ = said.Close()
		if text, _ := os.ReadFile(said.Name()); t.Failed() {
			t.Logf("%s said:\n%s", name, text[max(0, len(text)-3000):])
		}
	})
	return stop
}
