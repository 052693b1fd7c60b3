package catalog

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/schemas/avroschema"
	"github.com/millrace/millrace/internal/schemas/jsonschema"
	"github.com/millrace/millrace/internal/schemas/protoschema"
)

// The types of schema.
const (
	avro       = "AVRO"
	jsonSchema = "JSON"
	protobuf   = "PROTOBUF"
)

// Types lists the types of schema.
var Types = []string{avro, jsonSchema, protobuf}

// Limits on one schema, and on all that it refers to. The parsers limit nesting.
const (
	MaxSchemaBytes = 1 << 20
	MaxImports     = 256
	maxImportBytes = 15 << 20
)

type digest = [sha256.Size]byte

// parsed is an *avroschema.Schema, a *jsonschema.Schema or a *protoschema.Schema.
type parsed interface{ Identity() string }

func (c *Catalog) parse(s *Schema) (p parsed, err error) {
	imports, err := c.imports(s)
	if err != nil {
		return nil, err
	}
	switch s.Type {
	case avro:
		p, err = avroschema.Parse(s.Text, imports)
	case jsonSchema:
		p, err = jsonschema.Parse(s.Text, imports)
	case protobuf:
		p, err = protoschema.Parse(s.Text, imports)
	default:
		err = fmt.Errorf("unknown schemaType %.40q: use AVRO, JSON or PROTOBUF", s.Type)
	}
	if err != nil {
		return nil, Errorf(InvalidSchema, "Invalid schema: %.2000s", err)
	}
	return p, nil
}

// faultsOf returns what the parser has let pass in a schema.
func faultsOf(p parsed) []string {
	if lenient, ok := p.(interface{ Faults() []string }); ok {
		return lenient.Faults()
	}
	return nil
}

// canRead returns why reader cannot read what writer wrote. Both are of one type.
func canRead(reader, writer parsed) []string {
	switch reader := reader.(type) {
	case *avroschema.Schema:
		return reader.CanRead(writer.(*avroschema.Schema))
	case *jsonschema.Schema:
		return reader.CanRead(writer.(*jsonschema.Schema))
	}
	return reader.(*protoschema.Schema).CanRead(writer.(*protoschema.Schema))
}

// imports returns the texts that s refers to, also indirectly. Of two with one name the nearer counts.
func (c *Catalog) imports(s *Schema) (map[string]string, error) {
	texts, size := map[string]string{}, 0
	for queue := slices.Clone(s.References); len(queue) > 0; queue = queue[1:] {
		ref := queue[0]
		if _, ok := texts[ref.Name]; ok {
			continue
		}
		target, err := c.Version(ref.Subject, ref.Version, true)
		if err != nil {
			return nil, Errorf(InvalidSchema, "Invalid schema: reference %.200q: %v", ref.Name, err)
		}
		texts[ref.Name] = target.Text
		if size += len(ref.Name) + len(target.Text); len(texts) > MaxImports || size > maxImportBytes {
			return nil, Errorf(TooLarge, "The schema refers to more than %d schemas or %d MiB", MaxImports, maxImportBytes>>20)
		}
		queue = append(queue, target.References...)
	}
	return texts, nil
}

// candidate is the schema of a request, checked and in the form to store.
type candidate struct {
	Schema
	parsed parsed
	digest digest
}

func (c *Catalog) candidate(s Schema) (*candidate, error) {
	switch {
	case len(s.Text) > MaxSchemaBytes || len(s.References) > MaxImports:
		return nil, Errorf(TooLarge, "The schema exceeds %d MiB or %d references", MaxSchemaBytes>>20, MaxImports)
	case s.Text == "":
		return nil, Errorf(InvalidSchema, `Invalid schema: the member "schema" is missing or empty`)
	case unlessEmpty(s.Metadata) != nil || unlessEmpty(s.RuleSet) != nil:
		return nil, Errorf(InvalidRules, "This registry does not store metadata or rules: leave them out")
	case s.Type == "":
		s.Type = avro
	}
	s.Metadata = nil
	s.RuleSet = nil
	s.Deleted = false
	s.References = slices.Clone(s.References)
	for i, ref := range s.References {
		target, err := c.Version(ref.Subject, ref.Version, false)
		if err != nil {
			return nil, Errorf(InvalidSchema, "Invalid schema: reference %.200q: %v", ref.Name, err)
		}
		s.References[i].Version = target.Version // Latest would change its meaning
	}
	p, err := c.parse(&s)
	if err != nil {
		return nil, err
	}
	var compact bytes.Buffer
	if proto, ok := p.(*protoschema.Schema); ok && !strings.ContainsAny(s.Text, ";{") {
		s.Text = proto.Text() // it is a descriptor in base64
	} else if json.Compact(&compact, []byte(s.Text)) == nil {
		s.Text = compact.String()
	}
	if len(s.Text) > MaxSchemaBytes {
		return nil, Errorf(TooLarge, "The schema exceeds %d MiB as text", MaxSchemaBytes>>20)
	}
	return &candidate{s, p, sha256.Sum256([]byte(p.Identity()))}, nil
}

// equal reports whether a stored schema means the same as a candidate.
func (c *Catalog) equal(stored *Schema, to *candidate) bool {
	if stored.Type != to.Type || !slices.Equal(stored.References, to.References) || stored.Metadata != nil || stored.RuleSet != nil {
		return false
	}
	return c.digestOf(stored) == to.digest
}

// digestOf returns zero for a schema that does not parse.
func (c *Catalog) digestOf(stored *Schema) digest {
	stored.identity.once.Do(func() {
		if p, err := c.parse(stored); err == nil { // another registry may have been more lenient
			stored.identity.digest = sha256.Sum256([]byte(p.Identity()))
		}
	})
	return stored.identity.digest
}

// Serialized returns s with a Protobuf schema as a descriptor in base64. Other types have only one form.
func (c *Catalog) Serialized(s Schema) (Schema, error) {
	if s.Type != protobuf {
		return s, nil
	}
	p, err := c.parse(&s)
	if err == nil {
		s.Text = p.(*protoschema.Schema).Serialized()
	}
	return s, err
}
