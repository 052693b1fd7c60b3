package admincmd

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/recordfmt"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/log/client"
	"github.com/millrace/millrace/log/record"
)

// produceFlags holds the flags of produce.
type produceFlags struct {
	separator   string
	partition   int32
	compression string
	tombstones  bool
}

// Produce returns the command produce.
func Produce(t *term.Terminal) *cobra.Command {
	var f produceFlags
	r := remote.New(t)
	c := &cobra.Command{
		Use:   "produce TOPIC",
		Short: "Write the lines of standard input to a topic",
		Long: `Write each line of standard input to a topic as a record, creating the topic if needed.
With --key-separator, the text before the first separator is the key; a line without
the separator has no key.`,
		Example: `  echo hello | millrace produce greetings
  printf 'ada\tsix\nbob\tten\n' | millrace produce scores -K '\t'
  echo ada | millrace produce scores -K '\t' --tombstones      # delete the key`,
		Args: term.ExactArgs("a topic name"),
		RunE: func(c *cobra.Command, args []string) error {
			if c.Flags().Changed("partition") && f.partition < 0 {
				return term.Usagef("--partition %d: partitions are numbered from 0", f.partition)
			}
			var err error
			if f.separator, err = unescape(f.separator); err != nil {
				return term.Usagef("--key-separator %q: %v", f.separator, err)
			}
			if f.tombstones && f.separator == "" {
				return term.Usagef("--tombstones needs --key-separator: a tombstone must have a key")
			}
			return r.WithClient(c, func(ctx context.Context, cl *client.Client) error {
				announceLeaderless(ctx, t.Errors(), cl, args[0], f.partition)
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
	flags.Int32VarP(&f.partition, "partition", "p", -1, "partition to write to (default: by key, else round-robin)")
	flags.StringVarP(&f.compression, "compression", "z", "none", "none, gzip, snappy, lz4 or zstd")
	term.OneOf(c, "compression", &f.compression, "none", "gzip", "snappy", "lz4", "zstd")
	return c
}

func (f *produceFlags) produce(ctx context.Context, cl *client.Client, topic string, in io.Reader, flushTimeout time.Duration) (int, error) {
	codec := f.compression
	if codec == "none" {
		codec = ""
	}
	p := cl.NewProducer(client.ProducerOptions{Compression: codec})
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
			key, value := f.split(line)
			at := f.choose(key, n, parts)
			n++
			if err := p.Append(topic, at, time.Now().UnixMilli(), key, value); err != nil {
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

// consumeFlags holds the flags of consume.
type consumeFlags struct {
	remote.Selection
	output string
	keys   bool
	format recordfmt.Format // nil without --format
	line   []byte           // reused for each formatted record
}

// Consume returns the command consume.
func Consume(t *term.Terminal) *cobra.Command {
	var f consumeFlags
	r := remote.New(t)
	c := &cobra.Command{
		Use:   "consume TOPIC",
		Short: "Print a topic's records",
		Long: `Print a topic's records up to its current end, or keep waiting for more with --follow.
Text output is one value per line. With -o json each line has a record's partition, offset,
timestamp, key, value and headers; a record that is not UTF-8 is encoded and marked "base64".

--format takes the format strings of kcat -f, and adds no newline of its own:
` + recordfmt.Help,
		Example: `  millrace consume orders -n 10
  millrace consume orders --from -1h --keys
  millrace consume orders --format '%p:%o %k %s\n'
  millrace consume orders -f -o json | jq .value`,
		Args: func(c *cobra.Command, args []string) error {
			if f.Follow && strings.Contains(strings.Join(args, ""), "%") { // no topic's name has one
				return term.Usagef("-f means --follow here: pass a format string with --format")
			}
			return term.ExactArgs("a topic name")(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			for _, flag := range []string{"partition", "count"} {
				if n := c.Flags().Lookup(flag); n.Changed && strings.HasPrefix(n.Value.String(), "-") {
					return term.Usagef("--%s %s: it cannot be negative", flag, n.Value)
				}
			}
			if err := f.parseFormat(c); err != nil {
				return err
			}
			return r.WithClient(c, func(ctx context.Context, cl *client.Client) error {
				announceLeaderless(ctx, t.Errors(), cl, args[0], f.Partition)
				out := bufio.NewWriterSize(t, 64<<10)
				err := f.Scan(ctx, cl, args[0], func(tp client.TopicPartition, r *client.Records) error { return f.print(out, tp, r) }, out.Flush)
				if errors.Is(err, context.Canceled) && ctx.Err() != nil {
					err = nil
				}
				return errors.Join(err, out.Flush())
			})
		},
	}
	remote.RequiresACL(c, "read", "topic")
	c.ValidArgsFunction = r.CompleteOne(remote.TopicNames)
	r.AddFlags(c)
	flags := c.Flags()
	flags.StringVar(&f.From, "from", "start", "where to begin: start, end, an offset, a time (RFC 3339), or a duration ago (-1h)")
	_ = c.RegisterFlagCompletionFunc("from", cobra.FixedCompletions([]string{"start", "end"}, cobra.ShellCompDirectiveNoFileComp))
	flags.Int64VarP(&f.Count, "count", "n", 0, "stop after this many records (default: no limit)")
	flags.BoolVarP(&f.Follow, "follow", "f", false, "keep waiting for new records")
	flags.BoolVar(&f.Uncommitted, "uncommitted", false, "include records of open and aborted transactions")
	flags.Int32VarP(&f.Partition, "partition", "p", -1, "only this partition")
	flags.BoolVarP(&f.keys, "keys", "k", false, "print the key and a tab before the value")
	flags.String("format", "", "print each record by this format string, as kcat -f does")
	term.OutputFlag(c, &f.output)
	return c
}

func (f *consumeFlags) parseFormat(c *cobra.Command) (err error) {
	flag := c.Flags().Lookup("format")
	switch {
	case !flag.Changed:
		return nil
	case f.keys || f.output == "json":
		return term.Usagef("--format sets the whole output: leave out --keys and -o json")
	case flag.Value.String() == "json":
		return term.Usagef("--format takes a format string: for JSON, use -o json")
	}
	if f.format, err = recordfmt.Parse(flag.Value.String()); err != nil {
		return term.Usagef("--format: %w", err)
	}
	return nil
}

func (f *consumeFlags) print(out *bufio.Writer, tp client.TopicPartition, r *client.Records) error {
	if f.format != nil {
		var err error
		if f.line, err = f.format.Append(f.line[:0], tp, &r.Record); err == nil {
			_, err = out.Write(f.line)
		}
		return err
	}
	if f.output == "json" {
		rec, err := jsonRecord(tp, r)
		if err != nil {
			return err
		}
		line, err := json.Marshal(rec)
		if err != nil {
			return err
		}
		out.Write(line)
		return out.WriteByte('\n')
	}
	if f.keys {
		out.Write(r.Key)
		out.WriteByte('\t')
	}
	out.Write(r.Value)
	return out.WriteByte('\n')
}

// consumed is a record as consume prints it with -o json.
type consumed struct {
	Topic     string           `json:"topic"`
	Partition int32            `json:"partition"`
	Offset    int64            `json:"offset"`
	Timestamp *string          `json:"timestamp"` // nil for a record without one
	Key       *string          `json:"key"`
	Value     *string          `json:"value"`
	Headers   []consumedHeader `json:"headers,omitempty"`
	Base64    bool             `json:"base64,omitempty"` // all keys and values, including headers, are encoded
}

type consumedHeader struct {
	Key   *string `json:"key"`
	Value *string `json:"value"`
}

func jsonRecord(tp client.TopicPartition, r *client.Records) (consumed, error) {
	c := consumed{Topic: tp.Topic, Partition: tp.Partition, Offset: r.Offset}
	if r.Timestamp != -1 {
		c.Timestamp = new(time.UnixMilli(r.Timestamp).UTC().Format("2006-01-02T15:04:05.000Z07:00"))
	}
	c.Base64 = !utf8.Valid(r.Key) || !utf8.Valid(r.Value)
	all := r.Headers()
	for all.Next() {
		c.Base64 = c.Base64 || !utf8.Valid(all.Key) || !utf8.Valid(all.Value)
	}
	c.Key, c.Value = text(r.Key, c.Base64), text(r.Value, c.Base64)
	for h := r.Headers(); h.Next(); {
		c.Headers = append(c.Headers, consumedHeader{text(h.Key, c.Base64), text(h.Value, c.Base64)})
	}
	return c, all.Err()
}

func text(b []byte, encoded bool) *string {
	if b == nil {
		return nil
	}
	s := string(b)
	if encoded {
		s = base64.StdEncoding.EncodeToString(b)
	}
	return &s
}
