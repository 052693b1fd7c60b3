package admincmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/schemas/framed"
	"github.com/millrace/millrace/internal/schemas/schemafile"
)

// schemaTypes maps the extension of a schema's file to its type.
var schemaTypes = map[string]string{".avsc": "AVRO", ".proto": "PROTOBUF", ".json": "JSON"}

// framer turns the keys or the values of produce from JSON into the payloads of a registered schema.
type framer struct {
	part, prefix    string // "key" and "key-", or "value" and ""
	schema, subject string // the flags

	version          int
	schemaType, text string // of a file
	id               int32
	translator       codec.Translator // nil without the flags
	buffer           []byte
}

func (f *framer) addFlags(c *cobra.Command, part, prefix string) {
	f.part, f.prefix = part, prefix
	c.Flags().StringVar(&f.schema, prefix+"schema", "", "encode each "+part+", given as JSON, by this schema: latest, a version, or an .avsc, .proto or .json file to register")
	c.Flags().StringVar(&f.subject, prefix+"subject", "", "subject of --"+prefix+"schema; alone it means the latest version (default: TOPIC-"+part+")")
}

func (f *framer) wanted() bool { return f.schema != "" || f.subject != "" }

// check reads the flags, and the file that they may name.
func (f *framer) check() (err error) {
	if f.schema == "" || f.schema == "latest" {
		f.version = codec.Latest
		return nil
	}
	if f.version, err = strconv.Atoi(f.schema); err == nil && f.version > 0 {
		return nil
	}
	if f.schemaType = schemaTypes[strings.ToLower(filepath.Ext(f.schema))]; f.schemaType == "" {
		return term.Usagef("--%sschema %q: use latest, a version from 1, or a file that ends in .avsc (Avro), .proto (Protobuf) or .json (JSON Schema)", f.prefix, f.schema)
	}
	text, err := schemafile.Read(f.schema)
	if err != nil {
		return term.Usagef("--%sschema: %w", f.prefix, err)
	}
	f.text = text
	return nil
}

// open finds or registers the schema.
func (f *framer) open(ctx context.Context, registry codec.Registry, topic string) (err error) {
	if !f.wanted() {
		return nil
	}
	var s *codec.Schema
	subject := cmp.Or(f.subject, topic+"-"+f.part)
	if f.schemaType != "" {
		s, err = registry.Register(ctx, subject, f.schemaType, f.text)
	} else if s, err = registry.Version(ctx, subject, f.version); errors.Is(err, codec.ErrNoSubject) {
		err = fmt.Errorf("%w; register one with --%sschema FILE", err, f.prefix)
	}
	if err != nil {
		return err
	}
	f.id = s.ID
	f.translator, err = framed.Translator(s)
	return err
}

// encode returns what to write for a key or value. It is valid until the next call. Null stays null.
func (f *framer) encode(json []byte) ([]byte, error) {
	if f.translator == nil || json == nil {
		return json, nil
	}
	var err error
	if f.buffer, err = f.translator.AppendPayload(codec.AppendFrame(f.buffer[:0], f.id), json); err != nil {
		return nil, fmt.Errorf("the %s does not fit schema %d: %w", f.part, f.id, err)
	}
	return f.buffer, nil
}

// unframer turns the keys and values of consume into JSON, if they name a registered schema.
type unframer struct {
	decoder *framed.Decoder
	term    *term.Terminal
	keys    bool // they are printed
	// strict means that the user asked for it. Otherwise binary data may only look as if it named a schema.
	strict bool

	decoded    client.Records
	key, value []byte
	failed     int // values that stayed as they are
}

// decode returns a record with its key and value in JSON, which is valid until the next call. What cannot be
// decoded stays as it is.
func (u *unframer) decode(ctx context.Context, tp client.TopicPartition, r *client.Records) (_ *client.Records, err error) {
	u.decoded.Record = r.Record
	keyHeader, valueHeader := framed.Headers(&r.Record)
	if u.keys {
		// A key that is a number in binary begins like a frame, so it is no fault if it does not decode.
		if u.key, _, err = u.decoder.AppendJSONOf(ctx, tp.Topic, true, u.key[:0], r.Key, keyHeader); err == nil {
			u.decoded.Key = u.key
		} else if u.strict && codec.Halts(err) {
			return nil, err
		}
	}
	switch u.value, _, err = u.decoder.AppendJSONOf(ctx, tp.Topic, false, u.value[:0], r.Value, valueHeader); {
	case err == nil:
		u.decoded.Value = u.value
	case u.strict && codec.Halts(err):
		return nil, err
	case errors.Is(err, codec.ErrNotFramed), !u.strict && errors.Is(err, codec.ErrNoSchema):
	default:
		if u.failed++; u.failed == 1 {
			u.term.Warn("notice", fmt.Sprintf("the value at offset %d of %s is printed as it is: %v", r.Offset, tp, err))
		}
	}
	return &u.decoded, nil
}

// result fails if the user asked for JSON and did not always get it. u may be nil.
func (u *unframer) result() error {
	if u == nil || !u.strict || u.failed == 0 {
		return nil
	}
	return fmt.Errorf("%s could not be decoded", term.Plural(u.failed, "value", "values"))
}
