package registryclient

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/connectors/codec"
)

func TestThePasswordFollowsItsFile(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); r.URL.Path != "/schemas/ids/"+password {
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprint(w, `{"schema":"\"int\""}`)
	}))
	defer s.Close()
	path := filepath.Join(t.TempDir(), "password")
	set := func(password string) {
		if err := os.WriteFile(path, []byte(password), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	set("1")
	c, err := New(Options{URL: "http://anna@" + s.Listener.Addr().String(), PasswordFile: path})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Schema(t.Context(), codec.SchemaID{Number: 1}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Schema(t.Context(), codec.SchemaID{Number: 2}); !errors.Is(err, codec.ErrTransient) {
		t.Errorf("the registry changes before the file: %v", err)
	}
	set("2")
	if _, err := c.Schema(t.Context(), codec.SchemaID{Number: 2}); err != nil {
		t.Error(err)
	}
}
