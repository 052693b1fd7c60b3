package access

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/net/httpguard"
)

func TestLoginsAreBoundedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l logins
		logIn := func(name string) Caller {
			c, _ := l.find(l.add(Caller{Principal: name, Valid: always}))
			return c
		}
		alice, bob := logIn("alice"), logIn("bob")
		for range maxLogins {
			logIn("bob")
		}
		time.Sleep(loginLifetime - time.Second)
		if !alice.Valid() || bob.Valid() || len(l.all) != 1+maxLoginsPerUser {
			t.Errorf("%d logins remain; alice's: %v, bob's first: %v", len(l.all), alice.Valid(), bob.Valid())
		}
		if time.Sleep(time.Second); alice.Valid() {
			t.Error("a login does not expire")
		}
	})
}

func TestPendingPasswordChecksAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		g := Gate{Authenticate: func(context.Context, string, string, string) (func() bool, error) {
			<-release
			return always, nil
		}}
		r := httptest.NewRequest("GET", "/", nil)
		r.SetBasicAuth("alice", "secret")
		for range httpguard.MaxPendingPerHost {
			go g.Identify(r)
		}
		synctest.Wait()
		if _, err := g.Identify(r); err == nil || !strings.Contains(err.Error(), "too many") {
			t.Errorf("beyond the limit: %v", err)
		}
		close(release)
		synctest.Wait()
		if _, err := g.Identify(r); err != nil {
			t.Errorf("afterwards: %v", err)
		}
	})
}
