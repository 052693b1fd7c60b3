package console_test

import (
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/console/internal/access"
	"github.com/millrace/millrace/internal/console/internal/api"
	"github.com/millrace/millrace/internal/console/internal/consoletest"
)

func logIn(t *testing.T, s *consoletest.Server, user string) *consoletest.Server {
	t.Helper()
	s.As(user)
	resp, body := s.Send("POST", "/v1/session", access.Credentials{User: user, Password: consoletest.Password})
	if len(resp.Cookies()) != 1 {
		t.Fatalf("no cookie: %s", body)
	}
	return s.With("Cookie", resp.Cookies()[0].String())
}

func TestLogoutAndDeletionEndALoginAndItsStreams(t *testing.T) {
	t.Parallel()
	s := consoletest.Start(t, consoletest.Options{Login: true})
	alice, bob, carol := logIn(t, s, "alice"), logIn(t, s, "bob"), logIn(t, s, "carol")
	streams := []*consoletest.Events{alice.Events("/v1/events"), bob.Events("/v1/events"), s.As("bob").Events("/v1/events")}

	alice.Do("DELETE", "/v1/session", nil, nil)
	for _, mechanism := range []int8{1, 2} {
		req := kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "bob", Mechanism: mechanism}}}
		if _, err := req.RequestWith(t.Context(), s.Cluster); err != nil {
			t.Fatal(err)
		}
	}
	s.As("bob") // a new user of that name

	for i, events := range streams {
		var end api.End
		if events.Await("end", &end); end.Reason != "logout" {
			t.Errorf("stream %d ended with %+v", i, end)
		}
	}
	for caller, principal := range map[*consoletest.Server]string{s: "", alice: "", bob: "", carol: "User:carol"} {
		var session struct{ Principal string }
		caller.Get("/v1/session", &session)
		if status := caller.Do("GET", "/v1/pipelines", nil, nil); session.Principal != principal || (status == http.StatusUnauthorized) != (principal == "") {
			t.Errorf("principal %q with status %d, want %q", session.Principal, status, principal)
		}
	}
	for _, user := range []string{"alice", "nobody"} {
		var p api.Problem
		if s.Do("POST", "/v1/session", access.Credentials{User: user, Password: "wrong"}, &p); p.Detail != "the user or the password is wrong" {
			t.Errorf("%s with a wrong password: %+v", user, p)
		}
	}
}
