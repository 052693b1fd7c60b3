package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// TestUsers: the first user makes another, who comes in with the password that was
// printed, gets a chosen one, and is deleted.
func TestUsers(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	certs := filepath.Join(t.TempDir(), "certs")
	millrace(t, "", "cert", "init", "--dir", certs).want(t, 0)
	ca := filepath.Join(certs, "ca.pem")
	addr := testseed.FreeAddress(t)
	admin := file(t, "admin", "first-secret\n")
	start(t, "server", "--data", t.TempDir(), "--admin-listen", "none", "--listen", "sasl_ssl://"+addr,
		"--tls-cert", filepath.Join(certs, "server.pem"), "--tls-key", filepath.Join(certs, "server.key"),
		"--first-user", "admin", "--first-user-password-file", admin).until(t, "listening on")
	as := func(user, passwordFile string, args ...string) outcome {
		t.Helper()
		return millrace(t, "", append(args, "--brokers", addr, "--tls-ca", ca, "--user", user, "--password-file", passwordFile)...)
	}

	o := as("admin", admin, "user", "create", "anna")
	o.want(t, 0, "created user anna", "password ")
	_, printed, _ := strings.Cut(o.stdout, "password ")
	first := file(t, "first", printed)
	as("anna", first, "topic", "list").want(t, 0)
	as("anna", first, "topic", "list", "--sasl-mechanism", "PLAIN").want(t, 0)
	as("admin", admin, "user", "create", "anna").want(t, 1, "already")
	as("admin", admin, "user", "password", "berta").want(t, 1, "unknown user berta")
	as("admin", admin, "user", "list").want(t, 0, "admin", "anna", "SCRAM-SHA-256, SCRAM-SHA-512")

	second := file(t, "second", "changed\n")
	o = as("admin", admin, "user", "password", "anna", "--new-password-file", second, "--mechanism", "scram-sha-256")
	o.want(t, 0, "set the password")
	if strings.Contains(o.stdout, "changed") {
		t.Error("a password that was given is printed")
	}
	as("anna", second, "topic", "list", "--sasl-mechanism", "SCRAM-SHA-256").want(t, 0)
	as("anna", file(t, "wrong", "x"), "topic", "list").want(t, 1, "check --user")
	as("admin", admin, "user", "password", "carl", "--create", "--new-password-file", first).want(t, 0, "created user carl")
	as("admin", admin, "user", "password", "carl", "--create", "--new-password-file", second).want(t, 0, "set the password of user carl")
	as("carl", second, "topic", "list").want(t, 0)
	as("admin", admin, "user", "create", "x", "--mechanism", "MD5").want(t, 2, "MD5", "SCRAM-SHA-256 or SCRAM-SHA-512")
	as("admin", admin, "user", "delete", "anna", "berta").want(t, 1, "unknown user berta")
	as("admin", admin, "user", "delete", "anna").want(t, 0, "deleted anna")
	as("anna", second, "topic", "list", "--sasl-mechanism", "SCRAM-SHA-256").want(t, 1, "check --user")
}

// Apache Kafka refuses a user who is named twice in one request, as `user create` named
// everybody, once for each mechanism.
func TestUsersOnKafka(t *testing.T) {
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	requests := 0
	c.ControlKey(int16(kmsg.AlterUserSCRAMCredentials), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		requests++
		named := map[string]int{}
		for _, u := range req.(*kmsg.AlterUserSCRAMCredentialsRequest).Upsertions {
			named[u.Name]++
		}
		for _, d := range req.(*kmsg.AlterUserSCRAMCredentialsRequest).Deletions {
			named[d.Name]++
		}
		for name, n := range named {
			if n > 1 {
				t.Errorf("%s is named %d times in one request", name, n)
			}
		}
		return nil, nil, false
	})
	to := []string{"--brokers", c.ListenAddrs()[0]}
	millrace(t, "", append(to, "user", "create", "anna")...).want(t, 0, "created user anna")
	millrace(t, "", append(to, "user", "list")...).want(t, 0, "SCRAM-SHA-256, SCRAM-SHA-512")
	millrace(t, "", append(to, "user", "delete", "anna")...).want(t, 0, "deleted anna")
	if requests != 4 {
		t.Errorf("%d requests", requests)
	}
}
