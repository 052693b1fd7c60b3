package cli

import (
	"errors"
	"os/exec"
	"testing"

	"github.com/millrace/millrace/internal/kafka/client"
)

// TestConsumeFormat prints every token and escape. Where kcat is installed, it must print the same.
func TestConsumeFormat(t *testing.T) {
	t.Parallel()
	addr, _ := server(t, t.TempDir())
	millrace(t, "", "topic", "create", "t", "-p", "2", "-b", addr).want(t, 0)
	conn, err := client.Connect(t.Context(), client.ConnectOptions{Seeds: []string{addr}})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	p := client.New(conn.Cluster(), client.Options{}).NewProducer(client.ProducerOptions{})
	defer p.Close()
	headers := []client.Header{{Key: []byte("a"), Value: []byte("1")}, {Key: []byte("b")}, {Key: []byte("c"), Value: []byte{}}}
	if err := errors.Join(
		p.Append("t", 1, 1700000000001, []byte("k"), []byte("é\x00\xff"), headers...),
		p.Append("t", 1, 1700000000002, []byte{}, nil),
		p.Append("t", 1, 1700000000003, nil, []byte{}),
		p.Flush(t.Context()),
	); err != nil {
		t.Fatal(err)
	}
	const format = `%t|%p|%o|%T|%k|%K|%s|%S|%R|%h|%%ü\t\x41 \x042 \67 \0104 \q\\\r\n`
	const text = "|%ü\tA B C D q\\\r\n"
	const want = "t|1|0|1700000000001|k|1|é\x00\xff|4|\x00\x00\x00\x04|a=1,b=NULL,c=" + text +
		"t|1|1|1700000000002||0||-1|\xff\xff\xff\xff|" + text +
		"t|1|2|1700000000003||-1||0|\x00\x00\x00\x00|" + text
	if got := millrace(t, "", "consume", "t", "-b", addr, "--format", format); got.stdout != want {
		t.Errorf("printed\n%q, want\n%q\n%s", got.stdout, want, got.stderr)
	}
	t.Run("kcat", func(t *testing.T) {
		got, err := exec.CommandContext(t.Context(), "kcat", "-F", file(t, "kcat.conf", ""),
			"-C", "-b", addr, "-t", "t", "-p", "1", "-o", "0", "-c", "3", "-e", "-f", format).Output()
		if errors.Is(err, exec.ErrNotFound) {
			t.Skip("kcat is not installed")
		}
		if err != nil || string(got) != want {
			t.Errorf("kcat printed\n%q, want\n%q\n%v", got, want, err)
		}
	})
	// kcat garbles these escapes.
	millrace(t, "", "consume", "t", "-b", addr, "--format", `\x41BC\xff\0`).want(t, 0, "ABC\xff\x00")

	for format, message := range map[string]string{
		"": "it is empty", "100%": `"%" is not a token`, "%v": "use %s %S", `\xg`: `\x is not a byte`, `\256`: "not a byte", "json": "use -o json",
	} {
		millrace(t, "", "consume", "t", "-b", addr, "--format", format).want(t, 2, message)
	}
	millrace(t, "", "consume", "t", "-b", addr, "--format", "%s", "--keys").want(t, 2, "leave out --keys")
	millrace(t, "", "consume", "t", "-b", addr, "-f", "%s").want(t, 2, "with --format")
}
