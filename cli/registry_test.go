package cli

import (
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

const clickProto = `syntax = "proto3"; message Click { int64 id = 1; string ad = 2; }`

// withRegistry starts a node, and returns its address and its registry's URL.
func withRegistry(t *testing.T, protocol string, flags ...string) (brokers, registry string) {
	t.Helper()
	brokers = testseed.FreeAddress(t)
	b := start(t, append([]string{"server", "--data", t.TempDir(), "--listen", protocol + brokers, "--registry-listen", "127.0.0.1:0"}, flags...)...)
	return brokers, registryOf(t, b)
}

func TestProduceAndConsumeWithSchemas(t *testing.T) {
	t.Parallel()
	brokers, url := withRegistry(t, "")
	do := func(stdin string, args ...string) outcome { return millrace(t, stdin, append(args, "-b", brokers)...) }
	schema, key := file(t, "click.proto", clickProto), file(t, "key.proto", `syntax = "proto3"; message K { int32 k = 1; }`)
	do("", "produce", "t", "--schema", "latest").want(t, 1, "t-value", "--schema FILE")
	do("", "produce", "t", "--schema", "click.txt").want(t, 2, ".avsc")
	do("", "produce", "t", "--schema", file(t, "bad.avsc", "{")).want(t, 1, "Invalid schema")
	do(`{"k":1} {"id":9007199254740993,"ad":"a"}`+"\n"+`{"k":2}`, "produce", "t", "-K", " ", "-Z", "--schema", schema, "--key-schema", key).want(t, 0)
	do(`{"id":3}`+"\n"+`{"id":"x"}`+"\n"+`{"id":4}`, "produce", "t", "--schema", "1", "--registry", url).want(t, 1, "line 2: the value does not fit schema 2")
	do("", "produce", "t", "--schema", file(t, "other.avsc", `"int"`)).want(t, 1, "incompatible")
	do("plain", "produce", "t").want(t, 0)

	const want = "{\"k\":1}\t{\"id\":9007199254740993,\"ad\":\"a\"}\n{\"k\":2}\t\n\t{\"id\":3,\"ad\":\"\"}\n\tplain\n"
	for _, flags := range [][]string{nil, {"--registry", url}} {
		if got := do("", append([]string{"consume", "t", "-k", "--decode"}, flags...)...); got.status != 0 || got.stdout != want {
			t.Errorf("%v: %+v", flags, got)
		}
	}
	do("", "consume", "t").want(t, 0, "\x00\x00\x00\x00\x02\x00\x08\x03\nplain\n") // a pipe gets the bytes
	do("\x00\x00\x00\x00\x63", "produce", "t").want(t, 0)
	do("", "consume", "t", "--decode").want(t, 1, "plain\n\x00\x00\x00\x00\x63\n", "offset 4", "schema 99", "1 value could not be decoded")
}

func TestRegistryLoginAndACLs(t *testing.T) {
	testseed.Slow(t)
	do := ownProfiles(t)
	do("cert init --dir .").want(t, 0)
	brokers, url := withRegistry(t, "sasl_ssl://", strings.Fields("--tls-cert server.pem --tls-key server.key --authorize --first-user admin --first-user-password-file password")...)
	login := " -b " + brokers + " --tls-ca ca.pem --password-file password --user "
	do("user create ada --new-password-file password"+login+"admin").want(t, 0)
	do("acl create --allow User:ada --operation all --topic t"+login+"admin").want(t, 0)
	produce := "produce t --schema " + file(t, "click.proto", clickProto)
	do(produce+login+"ada").want(t, 1, "_schemas", "add --registry")
	do(produce+login+"ada --registry "+url).want(t, 1, "--registry-ca")
	do(produce+login+"ada --registry-ca ca.pem --registry "+url).want(t, 1, "40101", "--registry-password-file")

	asAda, wrong := strings.Replace(url, "//", "//ada@", 1), strings.Replace(url, "//", "//ada:hunter2@", 1)
	for line, status := range map[string]int{produce: 1, "profile create x": 2} {
		got := do(line + login + "ada --registry-ca ca.pem --registry " + wrong)
		if got.want(t, status, "password"); strings.Contains(got.stderr, "hunter2") {
			t.Errorf("the password is shown: %s", got.stderr)
		}
	}
	do("profile create prod"+login+"ada --registry-ca ca.pem --registry-password-file password --registry "+asAda).want(t, 0)
	do(produce+" --profile prod").want(t, 0)
	do(produce+" --profile prod --subject u-value").want(t, 1, "User:ada needs an ACL", "--topic u")
	do("topic list --profile prod").want(t, 0)
	// Another registry gets nothing of the profile's.
	do(produce+" --profile prod --registry-ca ca.pem --registry "+asAda+"/").want(t, 1, "40101")
	t.Setenv("MILLRACE_REGISTRY", strings.Replace(url, "//", "//ada:open-sesame@", 1))
	do(produce+login+"ada --registry-ca ca.pem").want(t, 0)
}

func TestOtherBrokersNeedARegistry(t *testing.T) {
	t.Parallel()
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	millrace(t, "", "produce", "t", "--schema", "latest", "-b", kafka.ListenAddrs()[0]).want(t, 1, "not Millrace's", "--registry URL")
}

func TestRegistryAddressInUse(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	millrace(t, "", "server", "--data", t.TempDir(), "--listen", "127.0.0.1:0", "--registry-listen", taken.Addr().String()).want(t, 1, "is in use", "--registry-listen none")
}

// The run reaches its registry without a port. Each version starts without the subjects of the one before.
func TestWatchStartsWithoutItsOwnSubjects(t *testing.T) {
	t.Parallel()
	input := file(t, "in.jsonl", `{"id": "7"}`+"\n")
	pipeline := func(column string) string {
		return "pipeline: p\nsources:\n  in: {file: " + filepath.ToSlash(input) + ", format: json, schema: {id: string}}\noperators:\n  row: {from: in, map: {id: '" + column + "'}}\n" +
			"sinks:\n  out: {from: row, topic: out, format: protobuf}\n"
	}
	path, brokers := file(t, "p.yaml", pipeline("id")), ownAddress(t)
	b := start(t, "run", path, "--watch", "--listen", brokers)
	b.until(t, "waiting for a change")
	if err := os.WriteFile(path, []byte(pipeline("int(id)")), 0o644); err != nil {
		t.Fatal(err)
	}
	b.until(t, "starting from scratch")
	millrace(t, "", "consume", "out", "-b", brokers, "--decode", "-f", "-n", "1").want(t, 0, `{"id":7}`)
}

func TestLintConnectAsksTheRegistry(t *testing.T) {
	t.Parallel()
	brokers, url := withRegistry(t, "")
	millrace(t, `"text"`, "produce", "out", "-b", brokers, "--schema", file(t, "s.avsc", `"string"`)).want(t, 0)
	path := file(t, "p.yaml", "pipeline: p\nsources:\n  in: {file: "+filepath.ToSlash(file(t, "in.jsonl", `{"id": 7}`+"\n"))+", format: json, schema: {id: int64}}\n"+
		"sinks:\n  out: {from: in, topic: out, format: avro}\n")
	millrace(t, "", "lint", "--connect", path, "-b", brokers).want(t, 2, "out-value", "cannot read version 1", "PUT /config/")
	millrace(t, "", "run", path, "-b", brokers).want(t, 1, "out-value", "cannot read version 1", "PUT /config/")
	req, _ := http.NewRequest(http.MethodPut, url+"/config/out-value", strings.NewReader(`{"compatibility": "NONE"}`))
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	millrace(t, "", "lint", "--connect", path, "-b", brokers).want(t, 0)
	millrace(t, "", "produce", "out", "-b", brokers, "--schema", "2").want(t, 1, "no such subject or version") // lint registers nothing
	millrace(t, "", "run", path, "-b", brokers, "--registry", url).want(t, 0)
	millrace(t, "", "consume", "out", "-b", brokers, "--decode").want(t, 0, "\"text\"\n{\"id\":7}\n")
}
