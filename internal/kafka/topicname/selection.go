package topicname

import (
	"errors"
	"fmt"
	"hash/fnv"
	"iter"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Selection is the topics that a source reads, as a list with commas between its items. An item is one of these:
//
//	orders     a name, whose topic is always selected
//	usage-*    a pattern, in which * stands for any characters and ? for one
//	!usage-x*  a name or a pattern whose topics no pattern selects
//
// No pattern selects a topic that the log or a pipeline keeps for itself. The selection of one topic is its name, and the
// zero value selects nothing.
type Selection string

const wildcards = "*?"

// Family returns the pattern of the topics that InFamily accepts for a prefix.
func Family(prefix string) string { return prefix + "?*" }

// Check returns an error that explains why the selection is not well formed, or nil.
func (s Selection) Check() error {
	for item := range s.items() {
		item = strings.TrimPrefix(item, "!")
		if !Valid(strings.NewReplacer("*", "x", "?", "x").Replace(item)) {
			return fmt.Errorf("%q is neither the name of a topic nor a pattern: write 1 to %d letters, digits, and . _ - * ?", item, MaxLength)
		}
	}
	if s.Names() == nil && !s.HasPatterns() {
		return errors.New("the list selects no topic: add a name, or a pattern such as usage-*")
	}
	return nil
}

// IsSeveral reports whether the selection is anything else than one name or nothing.
func (s Selection) IsSeveral() bool { return strings.ContainsAny(string(s), ",!"+wildcards) }

// Names returns the topics that are selected by name.
func (s Selection) Names() (names []string) {
	for item := range s.items() {
		if item != "" && !strings.ContainsAny(item, "!"+wildcards) && !slices.Contains(names, item) {
			names = append(names, item)
		}
	}
	return names
}

// HasPatterns reports whether the selected topics depend on which topics exist.
func (s Selection) HasPatterns() bool { return s.patterns() != nil }

// Has reports whether a topic is selected.
func (s Selection) Has(topic string) bool { return s.names(topic) || s.matches(topic) }

// Matches reports whether a topic is selected by a pattern only. Such a topic may come and go.
func (s Selection) Matches(topic string) bool { return !s.names(topic) && s.matches(topic) }

// Without returns the selection whose patterns leave out the topics of a name or a pattern.
func (s Selection) Without(item string) Selection {
	selects := func(pattern string) bool { return intersect(pattern, item) }
	if !slices.ContainsFunc(s.patterns(), selects) || s.excludes(item) {
		return s
	}
	return s + Selection(",!"+item)
}

// Overlaps reports whether both selections may have some topic.
func (s Selection) Overlaps(other Selection) bool {
	if slices.ContainsFunc(s.Names(), other.Has) || slices.ContainsFunc(other.Names(), s.Has) {
		return true
	}
	for _, a := range s.patterns() {
		for _, b := range other.patterns() {
			if intersect(a, b) && !other.excludes(a) && !s.excludes(b) {
				return true
			}
		}
	}
	return false
}

// SplitNumber returns the number by which a source's rows tell one partition from the others. State stores it, so it
// must not change, nor depend on which other topics exist. Among several topics, two partitions can get the same number.
func (s Selection) SplitNumber(topic string, partition int32) int32 {
	if !s.IsSeveral() {
		return partition
	}
	h := fnv.New32a()
	h.Write([]byte(topic))
	return int32((h.Sum32() + uint32(partition)) & math.MaxInt32)
}

// PartitionOf returns the partition of a source's split, given the split's ID and number. The topic is "" if the split
// is no partition, such as the one in which a source waits for its first topic.
func (s Selection) PartitionOf(split string, number int32) (topic string, partition int32) {
	if !s.IsSeveral() {
		return string(s), number
	}
	return CutPartition(split)
}

// CutPartition parses "topic/partition". The topic is "" for any other text.
func CutPartition(text string) (topic string, partition int32) {
	topic, number, _ := strings.Cut(text, "/")
	n, err := strconv.ParseInt(number, 10, 32)
	if err != nil {
		return "", 0
	}
	return topic, int32(n)
}

func (s Selection) items() iter.Seq[string] { return strings.SplitSeq(string(s), ",") }

func (s Selection) patterns() (patterns []string) {
	for item := range s.items() {
		if isPattern(item) {
			patterns = append(patterns, item)
		}
	}
	return patterns
}

func isPattern(item string) bool {
	return strings.ContainsAny(item, wildcards) && !strings.HasPrefix(item, "!")
}

func (s Selection) names(topic string) bool {
	for item := range s.items() {
		if item == topic {
			return topic != ""
		}
	}
	return false
}

func (s Selection) matches(topic string) bool {
	for item := range s.items() {
		if isPattern(item) && match(item, topic) {
			return topic != "" && !IsBookkeeping(topic) && !s.excludes(topic)
		}
	}
	return false
}

// excludes reports whether one exclusion is known to cover all topics of a name or a pattern.
func (s Selection) excludes(text string) bool {
	for item := range s.items() {
		pattern, excludes := strings.CutPrefix(item, "!")
		mayCoverLess := strings.Contains(pattern, "?") && strings.Contains(text, "*") // ? would match the * itself
		if excludes && (pattern == text || match(pattern, text) && !mayCoverLess) {
			return true
		}
	}
	return false
}

func match(pattern, text string) bool {
	matches, _ := path.Match(pattern, text) // Check refuses the characters that could make it fail
	return matches
}

// IsBookkeeping reports whether the log, a schema registry or any pipeline keeps a topic for itself.
func IsBookkeeping(topic string) bool {
	return strings.HasPrefix(topic, "_") || PipelineOf(topic) != "" ||
		strings.HasSuffix(topic, LateSuffix) || strings.HasSuffix(topic, OutdatedSuffix) || strings.HasSuffix(topic, DeletedSuffix)
}

// intersect reports whether some text matches both patterns.
func intersect(a, b string) bool {
	// reached[i][j] is set if some text can lead to both a[i:] and b[j:].
	reached := make([][]bool, len(a)+2)
	for i := range reached {
		reached[i] = make([]bool, len(b)+2)
	}
	reached[0][0] = true
	for i := range len(a) + 1 {
		for j := range len(b) + 1 {
			switch {
			case !reached[i][j]:
			case strings.HasPrefix(a[i:], "*") || strings.HasPrefix(b[j:], "*"): // it ends, or takes the other's character
				reached[i+1][j], reached[i][j+1] = true, true
			case i < len(a) && j < len(b) && (a[i] == b[j] || a[i] == '?' || b[j] == '?'):
				reached[i+1][j+1] = true
			}
		}
	}
	return reached[len(a)][len(b)]
}
