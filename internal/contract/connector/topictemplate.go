package connector

import (
	"regexp"
	"strings"

	"github.com/millrace/millrace/internal/kafka/topicname"
)

// TopicTemplate names the topics of a copied database, as in "shop.{table}".
type TopicTemplate string

// States returns the topic with the states of the copies.
func (t TopicTemplate) States() string { return t.Of(StatesSchema, StatesTable) }

// Of returns the topic of a table.
func (t TopicTemplate) Of(schema, table string) string {
	return strings.NewReplacer("{schema}", schema, "{table}", table).Replace(string(t))
}

// Has reports whether a topic can be the copy of a table.
func (t TopicTemplate) Has(topic string) bool {
	pattern := strings.NewReplacer(`\{schema\}`, ".+", `\{table\}`, ".+").Replace(regexp.QuoteMeta(string(t)))
	matches, _ := regexp.MatchString("^"+pattern+"$", topic) // an invalid pattern has none
	return matches && topicname.Valid(topic) && topic != t.States()
}

// Short returns one of the topics without the text that begins all of them.
func (t TopicTemplate) Short(topic string) string { return strings.TrimPrefix(topic, t.prefix()) }

// Topic is the inverse of Short.
func (t TopicTemplate) Topic(short string) string { return t.prefix() + short }

func (t TopicTemplate) prefix() string {
	prefix, _, _ := strings.Cut(string(t), "{")
	return prefix
}
