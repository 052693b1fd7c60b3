package postgres

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"net/url"
	"regexp"
	"strings"

	"github.com/millrace/millrace/connectors/internal/pg"
)

// temporaryPrefix begins the names of a run whose log is temporary.
const temporaryPrefix = "millrace_temporary_"

// maxStem is the longest name of a slot that can begin those of its publications.
const maxStem = pg.MaxName - len("_t01234567")

var (
	slotPattern = regexp.MustCompile(`^[a-z0-9_]{1,63}$`)
	notInSlots  = regexp.MustCompile(`[^a-z0-9_]`)
	// urlParts matches the user, the hosts, the database and the parameters. The driver's parser would open files.
	urlParts = regexp.MustCompile(`(?s)^(?:\w+://)?(?:([^:/?]*)(?::[^/]*)?@)?([^/?]*)/?([^?]*)\??(.*)`)
)

// address is where a url leads, as far as it spells that out.
type address struct {
	server, database, user string
	security               string // a source must not be read through a connection that is less secure than its own
}

func addressOf(t pg.Target) address {
	parts := urlParts.FindStringSubmatch(t.URL)
	parameters, _ := url.ParseQuery(parts[4]) // connecting reports a fault
	get := func(name, part string) string {
		part, _ = url.PathUnescape(part)
		return cmp.Or(parameters.Get(name), part)
	}
	return address{
		server:   strings.TrimSuffix(strings.ToLower(get("host", parts[2])), ":5432") + " " + get("port", "") + " " + get("service", ""),
		database: get("dbname", parts[3]), user: get("user", parts[1]),
		security: fmt.Sprint(t.TLS, get("sslmode", ""), get("sslrootcert", "")),
	}
}

// slotName returns the slot of the source's changefeed.
func (s *source) slotName() string {
	return cmp.Or(s.temporary, s.slot, sharedSlot(s.env.Pipeline, addressOf(s.Target)))
}

// sharedSlot returns millrace_PIPELINE_ and a checksum. That omits the server, whose address changes in a failover.
func sharedSlot(pipeline string, a address) string {
	return withChecksum(slotText("millrace_"+pipeline), pipeline+"/"+a.database+"/"+a.user, maxStem)
}

// separateSlot returns millrace_PIPELINE_SOURCE, with a checksum if that could stand for other names too.
// Release a2684968 gave each source such a slot, and a publication of the same name. They remain on the server, but a
// source reads them only if the pipeline names the slot.
func separateSlot(pipeline, node string) string {
	name := "millrace_" + pipeline + "_" + node
	if slotPattern.MatchString(name) && !strings.Contains(pipeline, "_") {
		return name
	}
	return withChecksum(slotText(name), pipeline+"/"+node, pg.MaxName)
}

// ownPublication names the publication that a member creates. It omits the source's name, which can change.
func (c *config) ownPublication(slot string) string {
	return publicationPrefix(slot) + checksum(c.Table.String()+"/"+c.published())
}

func publicationPrefix(slot string) string {
	if len(slot) > maxStem {
		slot = withChecksum(slot, slot, maxStem)
	}
	return slot + "_t"
}

var checksumPattern = regexp.MustCompile(`^[0-9a-f]{8}$`)

// isPublicationOf reports whether a publication has a name that the readers of a slot use by default.
func isPublicationOf(slot, name string) bool {
	sum, ok := strings.CutPrefix(name, publicationPrefix(slot))
	return name == slot || ok && checksumPattern.MatchString(sum)
}

// withChecksum appends that of a text to a name, which it shortens to stay within size bytes.
func withChecksum(name, text string, size int) string {
	sum := "_" + checksum(text)
	return name[:min(len(name), size-len(sum))] + sum
}

func checksum(text string) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(text))) }

// slotText replaces the characters that a slot's name cannot have.
func slotText(text string) string { return notInSlots.ReplaceAllString(strings.ToLower(text), "_") }
