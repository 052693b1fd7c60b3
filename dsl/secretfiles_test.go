package dsl_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestRenewedSecretsAreHiddenAndChangeNoPlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "token")
		set := func(text string) {
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		set("first-token")
		g, err := withEnvironment(`lookup: {url: "http://127.0.0.1/${V}", schema: {a: string}}`, map[string]string{"V_FILE": path})
		if err != nil {
			t.Fatal(err)
		}
		set("") // half written while the engine parses the pipeline again
		again, err := g.Reparsed()
		if err != nil {
			t.Fatal(err)
		}
		url := again.Nodes[1].Config.Get("url")
		if url.Text != "http://127.0.0.1/first-token" || url.Current() != url.Text {
			t.Fatalf("planned with %q, and now %q", url.Text, url.Current())
		}
		last := "first-token"
		for i := range 40 {
			token := fmt.Sprint("first-token-", i)
			set(token + "\n")
			if got := url.Current(); got != "http://127.0.0.1/"+token {
				t.Fatalf("got %q", got)
			}
			if got := g.Hide(url.Current() + " first-token " + last + " " + token); got != "*** ${V} ${V} ${V}" {
				t.Fatalf("a message shows %q", got)
			}
			last = token
		}
	})
}
