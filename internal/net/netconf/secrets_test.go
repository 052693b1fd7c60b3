package netconf

import (
	"testing"

	"github.com/millrace/millrace/operators/spec"
)

func TestARenewalKeepsThePlace(t *testing.T) {
	for _, c := range []struct {
		place       Place
		first, next string
		followed    bool
	}{
		{Database, "postgres://u:a@h1,h2:5/db?sslmode=require", "postgres://v:b@c@h1,h2:5/db?password=x&sslmode=require", true},
		{Database, "postgres://u:a@h/db", "postgres://u:b@h/d", false},
		{Database, "postgres://u:a@h/db", "postgres://u:b", false},
		{Database, "postgres://u:a@h/db?sslmode=verify-full", "postgres://u:b@h/db", false},
		{Resource, "https://h/rows?key=a", "https://h/rows?key=b", true},
		{Resource, "https://h/rows", "https://h/others", false},
		{Server, "https://h/hooks/a", "https://h/hooks/b", true},
		{Server, "https://h/a", "http://h/a", false},
		{Server, "https://h/a", "https://other/a", false},
		{Server, "https://h/a", "https://other#@h/a", false},
	} {
		cfg := spec.Config{Values: map[string]spec.Value{"url": {Text: c.first, Current: func() string { return c.next }}}}
		url, err := PlanSecrets(cfg, c.place, func(cfg spec.Config) (string, error) { return cfg.Get("url").Text, nil })
		if want := map[bool]string{true: c.next, false: c.first}[c.followed]; err != nil || url.Get() != want || cfg.Get("url").Text != c.first {
			t.Errorf("%s to %s: got %s, %v", c.first, c.next, url.Get(), err)
		}
	}
}
