package registry_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/log"
)

// TestScripts runs testdata/*.txt. A line is one of:
//
//	METHOD PATH [BODY]   a request; in BODY, `text` stands for a JSON string
//	  TEXT               its status and response contain TEXT
//	put KEY [VALUE]      another registry writes a record
//
// Two registries take turns, so each must see what the other has written.
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	must(t, err)
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			script, err := os.ReadFile(file)
			must(t, err)
			_, cluster := openLog(t, log.Options{})
			callers, got := []caller{open(t, cluster), open(t, cluster)}, ""
			for i, line := range strings.Split(string(script), "\n") {
				words := append(strings.SplitN(line, " ", 3), "", "")
				switch {
				case line == "" || line[0] == '#':
				case line[0] == ' ':
					if !strings.Contains(got, strings.TrimSpace(line)) {
						t.Errorf("%s:%d: got %s\nwant %s", file, i+1, got, line)
					}
				case words[0] == "put":
					put(t, cluster, "compact", words[1], words[2])
				default:
					got = callers[0].do(words[0]+" "+words[1], quote(words[2]))
					callers[0], callers[1] = callers[1], callers[0]
				}
			}
		})
	}
}

func quote(body string) string {
	parts := strings.Split(body, "`")
	for i := 1; i < len(parts); i += 2 {
		parts[i] = `"` + strings.ReplaceAll(parts[i], `"`, `\"`) + `"`
	}
	return strings.Join(parts, "")
}

// put writes a record to _schemas, as another registry would. An empty value is a tombstone.
func put(t *testing.T, cluster client.Cluster, policy, key, value string) {
	t.Helper()
	c := client.New(cluster, client.Options{})
	must(t, c.EnsureTopics(t.Context(), client.TopicSpec{Name: "_schemas", Configs: map[string]string{"cleanup.policy": policy}}))
	p := c.NewProducer(client.ProducerOptions{})
	defer p.Close()
	must(t, p.Append("_schemas", 0, 1, []byte(key), append([]byte(nil), quote(value)...)))
	must(t, p.Flush(t.Context()))
}

func TestLimits(t *testing.T) {
	_, cluster := openLog(t, log.Options{})
	c := open(t, cluster)
	doc := func(n int) string { return body(`{"type":"string","doc":"` + strings.Repeat("x", n) + `"}`) }
	c.want("POST /subjects/s/versions", doc(1<<20-100), `"id":1`)
	c.want("POST /subjects/s/versions", doc(1<<20), "42209")
	c.want("POST /subjects/s/versions", doc(5<<20), "42209")
	c.want("POST /subjects/s/versions", body(strings.Repeat(`{"type":"array","items":`, 9000)+`"int"`+strings.Repeat("}", 9000)), "42201")
	c.want("GET /subjects/"+strings.Repeat("s", 513)+"/versions", "", "42208")
}

func TestTheTopicIsCreatedByTheFirstWriteAndMustBeCompacted(t *testing.T) {
	_, cluster := openLog(t, log.Options{})
	c, admin := open(t, cluster), client.New(cluster, client.Options{})
	c.want("GET /subjects", "", "200 []")
	c.want("POST /subjects/s/versions", body("nonsense"), "42201")
	must(t, admin.CreateTopics(t.Context(), client.TopicSpec{Name: "_schemas", Configs: map[string]string{"cleanup.policy": "compact,delete"}}))
	c.want("POST /subjects/s/versions", body(`"int"`), "422", "millrace config set topic/_schemas cleanup.policy=compact")
	must(t, admin.DeleteTopics(t.Context(), "_schemas"))
	c.want("POST /subjects/s/versions", body(`"int"`), `"id":1`)

	// Consumers must not give up on records because the topic is missing for a while.
	c.want("GET /schemas/ids/1", "", "200")
	must(t, admin.DeleteTopics(t.Context(), "_schemas"))
	c.want("GET /schemas/ids/1", "", "200")
	c.want("GET /schemas/ids/2", "", "500", "it was deleted")
}
