package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

func TestClusterRestoreBringsEverythingBack(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	old, data, store := t.TempDir(), filepath.Join(t.TempDir(), "new"), t.TempDir()
	flags := []string{"--tier", store, "--authorize", "--super-user", "User:ANONYMOUS"}
	n := startTiered(t, old, flags...)
	n.untilMetric(t, "millrace_tier_up 1")
	password := file(t, "password", "a long password")
	schema := file(t, "order.avsc", `{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}`)
	for _, step := range [][2]string{
		{"topic create jobs --partitions 1 -c retention.ms=123456789"},
		{"produce jobs", "resize\nmail\ninvoice\n"},
		{"produce orders --schema " + schema, `{"id": 7}`},
		{"user create anna --new-password-file " + password},
		{"acl create --allow User:anna --operation read --topic jobs"},
		{"group seek billing --topic jobs --to 2"},
		{"config set group/workers share.auto.offset.reset=earliest"},
		{"consume jobs --share workers -n 1"},
		{"config set broker backup.interval.ms=1000"},
	} {
		millrace(t, step[1], n.args(step[0])...).want(t, 0)
	}
	describe := func() (all string) {
		for _, command := range []string{"user list", "acl list", "group describe billing", "consume orders --decode"} {
			o := millrace(t, "", n.args(command)...)
			o.want(t, 0)
			all += o.stdout
		}
		return all
	}
	want := describe()
	restore := []string{"cluster", "restore", "--tier", store, "--data"}
	untilOutput(t, "passes to the restored cluster", append(restore, data, "--dry-run")...)
	n.stop(t)

	millrace(t, "", append(restore, old, "--yes")...).want(t, 1, "is not empty")
	millrace(t, "no\n", append(restore, data)...).want(t, 2, "nothing was changed")
	millrace(t, "", append(restore, data, "--at", "-1h")...).want(t, 1, "the oldest is --at")
	millrace(t, "y\n", append(restore, data)...).want(t, 0, "restored the backup of")
	n = startTiered(t, data, flags...)
	if got := describe(); got != want || !strings.Contains(got, `{"id":7}`) {
		t.Errorf("after the restore:\n%s\nbefore it:\n%s", got, want)
	}
	millrace(t, "", n.args("topic describe jobs")...).want(t, 0, "123456789")
	if o := millrace(t, "", n.args("consume jobs --share workers")...); o.stdout != "mail\ninvoice\n" {
		t.Errorf("the share group gets %+v", o)
	}
	n.stop(t)

	start(t, "server", "--data", data, "--tier", store, "--listen", "sasl_plaintext://"+n.addr, "--authorize", "--super-user", "User:admin").until(t, "listening on")
	login := " --user anna --password-file " + password
	millrace(t, "", n.args("consume jobs"+login)...).want(t, 0, "resize")
	millrace(t, "", n.args("consume orders"+login)...).want(t, 1)
}

func TestClusterRestoreRefusesBadFlags(t *testing.T) {
	t.Parallel()
	restore := []string{"cluster", "restore", "--data", t.TempDir()}
	millrace(t, "", restore...).want(t, 2, "--tier")
	restore = append(restore, "--tier", t.TempDir())
	millrace(t, "", restore...).want(t, 1, "does not hold the tier")
	millrace(t, "", append(restore, "--at", "noon")...).want(t, 2, "use a time like")
	millrace(t, "", append(restore, "--adopt", "--tier-read-only")...).want(t, 1, "leave out --adopt")
	millrace(t, "", append(restore, "--data", filepath.Dir(file(t, "notes", "mine")))...).want(t, 1, `it holds "notes"`)
}
