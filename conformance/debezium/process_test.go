//go:build unix

package debezium

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

// waitTimeout bounds every wait for something that comes by itself. A busy machine may need most of it.
const waitTimeout = 3 * time.Minute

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

// until calls try until it succeeds, or until the test has failed otherwise.
func until(t *testing.T, try func() error) {
	t.Helper()
	for end := time.Now().Add(waitTimeout); ; time.Sleep(200 * time.Millisecond) {
		err := try()
		if err == nil {
			return
		}
		if t.Failed() || time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

func freePort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return port
}
