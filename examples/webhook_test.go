package examples

import (
	"bufio"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testseed"
)

// TestWebhook sends the requests that the example's README shows, and expects the rows that it shows.
func TestWebhook(t *testing.T) {
	t.Parallel()
	shown, orders := blocks(t, "webhook/README.md", ""), testseed.FreeAddress(t)
	self, _ := os.Executable()
	cmd := exec.Command(self, append(strings.Fields(shown[0][1])[1:], "--listen", "none", "--admin-listen", "none")...)
	var said strings.Builder
	cmd.Args[0], cmd.Dir, cmd.Stderr = "millrace", "webhook", &said
	cmd.Env = append(os.Environ(), "ORDERS_ADDRESS="+orders, "HOOK_ADDRESS="+testseed.FreeAddress(t))
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	deadline := time.Now().Add(time.Minute)
	defer time.AfterFunc(time.Until(deadline), func() { _ = cmd.Process.Kill() }).Stop()
	for _, command := range shown[1] {
		for body := strings.Split(command, "'")[1]; time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
			answer, err := http.Post("http://"+orders+"/orders", "", strings.NewReader(body))
			if err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusAccepted {
				break
			}
		}
	}
	wantColumns, want := tableRows(strings.Join(shown[2], "\n"))
	printed := ""
	for lines := bufio.NewScanner(out); lines.Scan(); {
		printed += lines.Text() + "\n"
		if _, rows := tableRows(printed); len(rows) == len(want) {
			_ = cmd.Process.Signal(os.Interrupt)
		}
	}
	err := cmd.Wait()
	if columns, rows := tableRows(printed); err != nil || columns != wantColumns || !slices.Equal(rows, want) {
		t.Errorf("printed\n%s\nand ended with %v\n%s", printed, err, &said)
	}
}
