package cli

import (
	"testing"
)

func TestClusterImport(t *testing.T) {
	t.Parallel()
	source, _ := server(t, t.TempDir())
	data := t.TempDir()
	target, node := server(t, data)
	from, to := queueTest{t, source, "jobs"}, queueTest{t, target, "jobs"}
	millrace(t, "a\nb\nc", from.args("produce Q")...).want(t, 0)
	from.want("group seek Q --share --to 1 --topic Q", 0)
	from.want("group seek billing --to 2 --topic Q", 0)
	from.want("group seek billing --share --to 1", 1, "is a consumer group")
	from.want("user create ann", 0)
	from.want("topic create _schemas", 0)
	millrace(t, "a\nb\nc", from.args("produce other")...).want(t, 0)
	from.want("topic trim other --before end", 0)

	move := "cluster import --source " + source
	to.want("cluster import", 2, "--source or --source-profile")
	to.want(move+" --follow --cut-over", 2, "only one of")
	to.want(move+" --accept-data-loss", 2, "needs --cut-over")
	to.want(move+" --topic [", 2, "write a name")
	from.want(move, 1, "the same cluster")
	to.want(move+" --dry-run", 0, "jobs new 1 0 B 0 B/s 3", "millrace user create ann --new-password-file FILE")
	millrace(t, "a-password-for-ann", to.args("user create ann --new-password-file -")...).want(t, 0)
	to.want(move+" --cut-over --dry-run", 0, "would cut over 3 topics, 2 groups")
	to.want(move+" --verify", 1, "topic jobs is missing")
	to.want(move+" -o json", 0, `"state": "importing"`)
	node.stop(t)
	millrace(t, "", "log", "verify", data).want(t, 0)
	to.addr, _ = server(t, data)
	to.want(move+" --verify", 0, "no differences in 3 topics")
	to.want(move+" --cut-over", 2, "pass --yes")
	to.want("cluster import --cut-over --accept-data-loss --dry-run", 0, "would cut over 3 topics")
	to.want("cluster import --cut-over --accept-data-loss --topic other --yes", 0, "cut over 1 topic")
	to.want(move+" --cut-over --yes", 0, "cut over 2 topics, 2 groups", "/mode?force=true")
	to.want(move+" --cut-over", 0, "no topic is left")
	to.takes("--count 2", "b", "c")
}
