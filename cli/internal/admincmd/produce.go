package admincmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
)

// produceFlags holds the flags of produce.
type produceFlags struct {
	separator   string
	partition   int32
	compression string
	tombstones  bool
	headers     []client.Header
	key, value  framer
}

// Produce returns the command produce.
func Produce(t *term.Terminal) *cobra.Command {
	var f produceFlags
	var headers []string
	r := remote.New(t)
	c := &cobra.Command{
		Use:   "produce TOPIC",
		Short: "Write the lines of standard input to a topic",
		Long: `Write each line of standard input to a topic as a record, creating the topic if needed.
With --key-separator, the text before the first separator is the key; a line without
the separator has no key.

With --schema each value is JSON, and is written as Confluent's serializers would write it: as
Avro, Protobuf (the file's first message) or JSON, after the ID of a registered schema.`,
		Example: `  echo hello | millrace produce greetings
  printf 'ada\tsix\nbob\tten\n' | millrace produce scores -K '\t'
  echo ada | millrace produce scores -K '\t' --tombstones      # delete the key
  echo '{"cents":250000}' | millrace produce payments -H region=eu
  millrace produce orders --schema order.avsc < orders.jsonl`,
		Args: term.ExactArgs("a topic name"),
		RunE: func(c *cobra.Command, args []string) error {
			if c.Flags().Changed("partition") && f.partition < 0 {
				return term.Usagef("--partition %d: partitions are numbered from 0", f.partition)
			}
			var err error
			if f.separator, err = unescape(f.separator); err != nil {
				return term.Usagef("--key-separator %q: %v", f.separator, err)
			}
			if f.headers, err = parseHeaders(headers); err != nil {
				return err
			}
			if f.tombstones && f.separator == "" {
				return term.Usagef("--tombstones needs --key-separator: a tombstone must have a key")
			}
			if f.key.wanted() && f.separator == "" {
				return term.Usagef("--key-schema and --key-subject need --key-separator")
			}
			if err := errors.Join(f.key.check(), f.value.check()); err != nil {
				return err
			}
			return r.WithClient(c, func(ctx context.Context, cl *client.Client) error {
				announceLeaderless(ctx, t.Errors(), cl, args[0], f.partition)
				if err := f.openSchemas(ctx, r, cl, args[0]); err != nil {
					return err
				}
				n, err := f.produce(ctx, cl, args[0], t.In, r.Timeout)
				if err != nil {
					return fmt.Errorf("%w (%s read)", err, term.Plural(n, "line was", "lines were"))
				}
				_, err = fmt.Fprintf(t.Errors(), "wrote %s to %s\n", term.Plural(n, "record", "records"), args[0])
				return err
			})
		},
	}
	remote.RequiresACL(c, "write", "topic")
	c.ValidArgsFunction = r.CompleteOne(remote.TopicNames)
	r.AddFlags(c)
	flags := c.Flags()
	flags.StringVarP(&f.separator, "key-separator", "K", "", "separator between key and value; \\t is a tab")
	flags.BoolVarP(&f.tombstones, "tombstones", "Z", false, "write an empty value as null, which deletes the key from a compacted topic")
	flags.StringArrayVarP(&headers, "header", "H", nil, "header of every record, as `NAME=VALUE`; can be repeated")
	flags.Int32VarP(&f.partition, "partition", "p", -1, "partition to write to (default: by key, else round-robin)")
	flags.Lookup("partition").DefValue = "0" // so that the help does not show -1, which is refused
	flags.StringVarP(&f.compression, "compression", "z", "none", "none, gzip, snappy, lz4 or zstd")
	term.OneOf(c, "compression", &f.compression, "none", "gzip", "snappy", "lz4", "zstd")
	f.value.addFlags(c, "value", "")
	f.key.addFlags(c, "key", "key-")
	r.AddRegistryFlags(c)
	return c
}

func parseHeaders(texts []string) (headers []client.Header, _ error) {
	for _, text := range texts {
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return nil, term.Usagef("--header %q: write NAME=VALUE, as in region=eu", text)
		}
		headers = append(headers, client.Header{Key: []byte(name), Value: []byte(value)})
	}
	return headers, nil
}

func (f *produceFlags) openSchemas(ctx context.Context, r *remote.Cluster, cl *client.Client, topic string) error {
	if !f.key.wanted() && !f.value.wanted() {
		return nil
	}
	registry, err := r.Registry(cl.Cluster())
	if err == nil {
		err = f.key.open(ctx, registry, topic)
	}
	if err == nil {
		err = f.value.open(ctx, registry, topic)
	}
	return err
}

func (f *produceFlags) produce(ctx context.Context, cl *client.Client, topic string, in io.Reader, flushTimeout time.Duration) (int, error) {
	p := cl.NewProducer(client.ProducerOptions{Compression: f.compression})
	defer p.Close()
	if err := cl.EnsureTopics(ctx, client.TopicSpec{Name: topic}); err != nil {
		return 0, err
	}
	parts, err := p.Partitions(ctx, topic)
	if err != nil {
		return 0, err
	}
	if f.partition >= parts {
		return 0, term.Usagef("--partition %d: %s has %d", f.partition, topic, parts)
	}
	input := readLines(in)
	defer input.stop()
	n := 0
	for ctx.Err() == nil {
		chunk, err := nextChunk(ctx, input, p)
		if err != nil {
			return n, err
		}
		if chunk == nil {
			break
		}
		for _, line := range chunk {
			key, value, err := f.encode(line)
			if err != nil {
				return n + 1, cmp.Or(p.Flush(ctx), fmt.Errorf("line %d: %w; the lines before it are written", n+1, err))
			}
			at := f.choose(key, n, parts)
			n++
			if err := p.Append(topic, at, time.Now().UnixMilli(), key, value, f.headers...); err != nil {
				return n, err
			}
		}
	}
	if ctx.Err() != nil { // still flush the lines already read
		ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
		defer cancel()
		return n, p.Flush(ending)
	}
	if input.err != nil {
		return n, errors.Join(fmt.Errorf("read standard input: %w", input.err), p.Flush(ctx))
	}
	return n, p.Flush(ctx)
}

// nextChunk returns the next lines, or nil at EOF or cancellation. It flushes before blocking,
// so consumers see slow input line by line.
func nextChunk(ctx context.Context, input *lines, p *client.Producer) ([][]byte, error) {
	select {
	case chunk := <-input.chunks:
		return chunk, nil
	default:
	}
	if err := p.Flush(ctx); err != nil && ctx.Err() == nil {
		return nil, err
	}
	select {
	case chunk := <-input.chunks:
		return chunk, nil
	case <-ctx.Done():
		return nil, nil
	}
}

// choose returns the partition for the nth record, counting from 0.
func (f *produceFlags) choose(key []byte, n int, parts int32) int32 {
	switch {
	case f.partition >= 0:
		return f.partition
	case key != nil:
		return record.Partition(key, parts)
	}
	return int32(n % int(parts))
}

// encode returns a line's key and value, which are valid until the next call.
func (f *produceFlags) encode(line []byte) (key, value []byte, err error) {
	key, value = f.split(line)
	if key, err = f.key.encode(key); err == nil {
		value, err = f.value.encode(value)
	}
	return key, value, err
}

func (f *produceFlags) split(line []byte) (key, value []byte) {
	if f.separator == "" {
		return nil, line
	}
	k, v, ok := bytes.Cut(line, []byte(f.separator))
	switch {
	case !ok && f.tombstones:
		return line, nil
	case !ok:
		return nil, line
	case len(v) == 0 && f.tombstones:
		return k, nil
	}
	return k, v
}

// unescape expands \t, \n, \0 and \\, which shells pass through literally.
func unescape(s string) (string, error) {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' || i+1 == len(s) {
			b.WriteByte(s[i])
			continue
		}
		i++
		switch s[i] {
		case 't':
			b.WriteByte('\t')
		case 'n':
			b.WriteByte('\n')
		case '0':
			b.WriteByte(0)
		case '\\':
			b.WriteByte('\\')
		default:
			return s, fmt.Errorf(`write \t, \n, \0, or \\ for a backslash, not \%c`, s[i])
		}
	}
	return b.String(), nil
}
