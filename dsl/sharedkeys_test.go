package dsl_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	sharedPage = "shared-keys.md"
	keysHeader = "| key | type | default | |\n|---|---|---|---|\n"
)

// sharedKeys are the sections of the shared page. Each takes the rows of its keys from one verb or format.
// A name such as tls.* stands for the nested keys.
var sharedKeys = []struct{ title, page, verb, keys string }{
	{"TLS", "sinks.md", "http", "tls tls.*"},
	{"S3", "sinks.md", "s3", "endpoint region credentials access_key secret_key session_token addressing encryption kms_key"},
	{"Intakes", "sources.md", "app", "max_backlog keep"},
	{"Deliveries", "sinks.md", "http", "writers max_backlog"},
	{"Writing files", "sinks.md", "s3", "partition_by roll roll.* writers"},
	{"Reading databases", "sources.md", "postgres", "snapshot tables exclude exclude_columns columns"},
	{"Writing databases", "sinks.md", "postgres", "create tables drops timeout batch batch.*"},
	{"Event time", "operators.md", "dedup", "lateness"},
	{"Keys of records", "sinks.md", "topic", "key_format.*"},
	{"Formats with schemas", "formats.md", "avro", "subject version file zone time_format"},
	{"JSON", "formats.md", "json", "rows decimals"},
	{"Times in text", "formats.md", "json", "time_format zone"},
}

var keysTable = regexp.MustCompile(regexp.QuoteMeta(keysHeader) + `(?:\|.*\n)+`)

// A documentedKey is a key's row in a table, or the rows of all keys that are nested in one.
type documentedKey struct{ name, rows string }

// shareKeys adds a page for the keys that several verbs have. A verb links to that page
// only for a key whose rows are equal there, so a different default or limit stays visible.
func shareKeys(t *testing.T, pages []page) []page {
	var text strings.Builder
	text.WriteString("# Shared keys\n\nSeveral [sources](#sources), [operators](#operators), [sinks](#sinks) and [formats](#formats) take these keys. Each of them lists its shared keys below its own.\nWrite a shared key beside the others. A name with a dot, such as `roll.every`, is a nested key:\n\n```yaml\narchive:\n  from: sales\n  s3: {url: \"s3://lake/sales/\", region: eu-central-1, roll: {every: 1m}}\n  format: jsonl\n```\n")
	links := map[documentedKey]string{}
	for _, s := range sharedKeys {
		from := pages[slices.IndexFunc(pages, func(p page) bool { return p.name == s.page })]
		_, section, _ := strings.Cut(from.text, "\n## "+s.verb+"\n")
		keys := keysOf(keysTable.FindString(section))
		fmt.Fprintf(&text, "\n## %s\n\n%s", s.title, keysHeader)
		for name := range strings.FieldsSeq(s.keys) {
			i := slices.IndexFunc(keys, func(k documentedKey) bool { return k.name == name })
			if i < 0 {
				t.Fatalf("%s in %s has no key %s; correct sharedKeys", s.verb, s.page, name)
			}
			text.WriteString(keys[i].rows)
			links[keys[i]] = fmt.Sprintf("[`%s`](%s#%s)", name, sharedPage, strings.ToLower(strings.ReplaceAll(s.title, " ", "-")))
		}
	}
	for i, p := range pages {
		pages[i].text = keysTable.ReplaceAllStringFunc(p.text, func(table string) string { return linkKeys(table, links) })
	}
	return append(pages, page{sharedPage, strings.ReplaceAll(text.String(), "](#json)", "](formats.md#json)")}) // not this page's JSON
}

// linkKeys replaces the shared keys of a table with a line of links below it.
func linkKeys(table string, links map[documentedKey]string) string {
	var own, shared, parts []string
	linked := ""
	for _, k := range keysOf(table) {
		switch link, ok := links[k]; {
		case !ok:
			own = append(own, k.rows)
		case k.name != linked+".*": // the parent's link covers its nested keys
			shared = append(shared, link)
			linked = k.name
		}
	}
	if len(own) > 0 {
		parts = append(parts, keysHeader+strings.Join(own, ""))
	}
	if len(shared) > 0 {
		parts = append(parts, "Shared keys: "+strings.Join(shared, ", ")+".\n")
	}
	return strings.Join(parts, "\n")
}

func keysOf(table string) (keys []documentedKey) {
	for row := range strings.Lines(strings.TrimPrefix(table, keysHeader)) {
		name, _, nested := strings.Cut(strings.Split(row, "`")[1], ".")
		if nested {
			name += ".*"
		}
		if len(keys) == 0 || keys[len(keys)-1].name != name {
			keys = append(keys, documentedKey{name: name})
		}
		keys[len(keys)-1].rows += row
	}
	return keys
}
