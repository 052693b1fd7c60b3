package examples

import (
	"bufio"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// TestWebhook sends the requests that the example's README shows, and expects the rows that it shows.
func TestWebhook(t *testing.T) {
	t.Parallel()
	shown, orders := blocks(t, "webhook/README.md", ""), testseed.FreeAddress(t)
	self, _ := os.Executable()
	cmd := exec.CommandContext(testwait.Context(t), self, append(strings.Fields(shown[0][1])[1:], "--data", t.TempDir(), "--listen", "none", "--admin-listen", "none")...)
	var said transcript
	cmd.Args[0], cmd.Dir, cmd.Stderr = "millrace", "webhook", &said
	cmd.Env = append(os.Environ(), "ORDERS_ADDRESS="+orders, "HOOK_ADDRESS="+testseed.FreeAddress(t))
	out, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for _, command := range shown[1] {
		testwait.For(t, func() error {
			answer, err := http.Post("http://"+orders+"/orders", "", strings.NewReader(strings.Split(command, "'")[1]))
			if err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusAccepted {
				return nil
			}
			return fmt.Errorf("the order is not accepted (%v):\n%s", err, &said)
		})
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
