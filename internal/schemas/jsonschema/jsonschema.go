// Package jsonschema gives a registry the identity and the compatibility of JSON Schemas, drafts 4 to
// 2020-12. A $ref resolves only within the schema and its imports: no URL or file is ever opened.
package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

// Limits on one document. The compiler turns numbers into exact fractions, so an exponent is a size too.
const (
	maxBytes    = 1 << 20
	maxDepth    = 128
	maxValues   = 50_000
	maxDigits   = 400
	maxExponent = 400
)

// maxSubschemas bounds the objects and booleans of a schema with its imports. The compiler's time grows
// with their square.
const maxSubschemas = 5000

// maxLocations bounds the bytes of the paths to those. Each gets its own copy of a path, which can be long.
const maxLocations = 8 << 20

// base is the address of a schema without an $id.
const base = "registry:///"

// Schema is a compiled schema. It is safe for concurrent use, unless it has a Validator.
type Schema struct {
	root     *js.Schema
	identity string
	all      []*js.Schema // all that a value can be checked against
	patterns patterns
}

// Parse compiles a schema, by default of draft 7. imports holds the documents that it can refer to, by name.
func Parse(text string, imports map[string]string) (*Schema, error) {
	l := &loader{imports: imports}
	doc, err := l.decode(base+"schema", text)
	if err != nil {
		return nil, err
	}
	identity, err := json.Marshal(doc)
	if err != nil {
		return nil, err
	}
	s := &Schema{identity: string(identity)}
	c := js.NewCompiler()
	c.DefaultDraft(js.Draft7)
	c.UseLoader(l)
	c.UseRegexpEngine(s.patterns.compile)
	if err := c.AddResource(base+"schema", doc); err != nil {
		return nil, err
	}
	if s.root, err = c.Compile(base + "schema"); err != nil {
		return nil, errors.New(strings.Join(strings.Fields(strings.ReplaceAll(err.Error(), base, "")), " "))
	}
	s.patterns.closed = true
	roots := []*js.Schema{s.root}
	for _, location := range l.dynamic {
		if anchor, err := c.Compile(location); err == nil { // else it is data, such as a default
			roots = append(roots, anchor)
		}
	}
	s.all = Reachable(roots, subschemas)
	return s, nil
}

// Identity is equal for schemas that differ only in spacing and in the order of members.
func (s *Schema) Identity() string { return s.identity }

// Root returns the compiled schema, which must not be modified.
func (s *Schema) Root() *js.Schema { return s.root }

// Unchecked returns the patterns that package regexp cannot compile, such as those with a look-ahead.
// Other languages can, so they are no reason to refuse a schema. In Root they match every string.
func (s *Schema) Unchecked() []string { return s.patterns.unchecked }

// loader finds a document among the imports. A relative name is the end of the URL that it resolves to.
type loader struct {
	imports    map[string]string
	subschemas int      // in all documents so far
	located    int      // bytes of their paths
	dynamic    []string // the locations of dynamic anchors, which a value can reach without a keyword that names them
}

func (l *loader) Load(address string) (any, error) {
	best := ""
	for _, name := range slices.Sorted(maps.Keys(l.imports)) {
		if strings.TrimSuffix(name, "#") == address {
			return l.decode(address, l.imports[name])
		}
		if strings.HasSuffix(address, path.Clean("/"+name)) && len(name) > len(best) {
			best = name
		}
	}
	if best == "" {
		return nil, errors.New("it is not among the schema's references, and a $ref is never fetched")
	}
	return l.decode(address, l.imports[best])
}

func (l *loader) decode(address, text string) (any, error) {
	if len(text) > maxBytes {
		return nil, fmt.Errorf("the schema exceeds %d MiB", maxBytes>>20)
	}
	if err := l.checkLimits(text); err != nil {
		return nil, err
	}
	doc, err := js.UnmarshalJSON(strings.NewReader(text))
	l.findAnchors(doc, []string{address + "#"})
	return doc, err
}

var pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")

// findAnchors notes the dynamic anchors in v. The path is a URL and the steps of a JSON pointer.
func (l *loader) findAnchors(v any, path []string) {
	switch v := v.(type) {
	case []any:
		for i, item := range v {
			l.findAnchors(item, append(path, strconv.Itoa(i)))
		}
	case map[string]any:
		if _, ok := v["$dynamicAnchor"].(string); ok {
			l.dynamic = append(l.dynamic, strings.Join(path, "/"))
		}
		for name, member := range v {
			l.findAnchors(member, append(path, url.PathEscape(pointerEscapes.Replace(name))))
		}
	}
}

// checkLimits leaves syntax errors to the decoder.
func (l *loader) checkLimits(text string) error {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	var lengths [maxDepth + 1]int // of the last string at each depth, which names the member that is open
	for depth, values := 0, 0; ; values++ {
		token, err := d.Token()
		if err != nil {
			return nil
		}
		switch token {
		case json.Delim('{'), json.Delim('['):
			depth++
		case json.Delim('}'), json.Delim(']'):
			lengths[depth] = 0
			depth--
		}
		if token == json.Delim('{') || token == true || token == false {
			l.subschemas++
		}
		if l.subschemas > maxSubschemas {
			return fmt.Errorf("the schema and its references have more than %d objects and booleans", maxSubschemas)
		}
		if depth > maxDepth || values > maxValues {
			return fmt.Errorf("the schema is nested more than %d deep, or has more than %d tokens", maxDepth, maxValues)
		}
		if name, ok := token.(string); ok {
			lengths[depth] = len(name)
		}
		if token == json.Delim('{') || token == true || token == false {
			l.located += pathLength(lengths[:depth+1])
		}
		if l.located > maxLocations {
			return fmt.Errorf("the paths to the schema's objects are longer than %d MiB in all", maxLocations>>20)
		}
		if n, ok := token.(json.Number); ok && huge(string(n)) {
			return fmt.Errorf("the number %.40s has more than %d digits or an exponent beyond %d", n, maxDigits, maxExponent)
		}
	}
}

func pathLength(steps []int) (bytes int) {
	for _, n := range steps {
		bytes += n
	}
	return bytes
}

func huge(number string) bool {
	_, exponent, _ := strings.Cut(strings.ToLower(number), "e")
	e, _ := strconv.Atoi(exponent) // saturates
	return len(number) > maxDigits || e > maxExponent || e < -maxExponent
}
