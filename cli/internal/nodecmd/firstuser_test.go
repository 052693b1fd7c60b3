package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/cli/internal/term"
)

// failingUsers is a node that cannot add users.
type failingUsers struct{ err error }

func (failingUsers) HasUser(string) bool { return false }

func (f failingUsers) AddUser(context.Context, string, string) (bool, error) {
	return false, fmt.Errorf("add user: %w", f.err)
}

// An election during the start ended the node with status 2, which systemd does not restart.
func TestFirstUserWithoutAQuorumIsNoUsageError(t *testing.T) {
	u := firstUser{name: "admin"}
	u.password.Path = filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(u.password.Path, []byte("a long password"), 0o600); err != nil {
		t.Fatal(err)
	}
	for cause, want := range map[error]bool{kerr.RequestTimedOut: false, errors.New("invalid name"): true} {
		err := u.add(t.Context(), failingUsers{cause}, nil)
		if err == nil || term.IsUsage(err) != want {
			t.Errorf("%v: got %#v", cause, err)
		}
	}
}
