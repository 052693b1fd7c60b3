package admincmd

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cli/internal/recordfmt"
	"github.com/millrace/millrace/cli/internal/remote"
	"github.com/millrace/millrace/cli/internal/term"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/schemas/framed"
)

// consumeFlags holds the flags of consume.
type consumeFlags struct {
	remote.Selection
	share  string // the share group to join, if any
	output string
	keys   bool
	decode bool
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

--from -10 prints the last ten records of each partition. With a time, --from leaves out every
record whose timestamp is older, wherever it lies in the topic.

--share reads the topic as a queue: the members of a share group divide its records among them,
and each record is accepted once it is printed. A new group starts at the first record. Without
--follow the command ends when the group has no records left.

On a terminal, or with --decode, keys and values of a registered schema are printed as JSON.

--format takes the format strings of kcat -f, and adds no newline of its own:
` + recordfmt.Help,
		Example: `  millrace consume orders -n 10
  millrace consume orders --from -1h --keys
  millrace consume orders --format '%p:%o %k %s\n'
  millrace consume orders -f -o json | jq .value
  millrace consume orders --decode | jq .total
  millrace consume jobs --share workers --follow`,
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
			if err := f.checkShare(c); err != nil {
				return err
			}
			return r.WithConnection(c, func(ctx context.Context, conn *client.Connection) error {
				cl := client.New(conn.Cluster(), client.Options{Logger: t.Logger()})
				announceLeaderless(ctx, t.Errors(), cl, args[0], f.Partition)
				u, err := f.unframer(c, t, r, cl)
				if err != nil {
					return err
				}
				if f.share != "" {
					s := shareConsumer{consumeFlags: &f, term: t, conn: conn, client: cl, topic: args[0], unframer: u, out: bufio.NewWriter(t)}
					return s.run(ctx)
				}
				return f.consume(ctx, t, cl, args[0], u)
			})
		},
	}
	remote.RequiresACL(c, "read", "topic")
	c.ValidArgsFunction = r.CompleteOne(remote.TopicNames)
	r.AddFlags(c)
	flags := c.Flags()
	flags.StringVar(&f.From, "from", "start", "where to begin: start, end, an offset, the last records (-10), a time (RFC 3339), or a duration ago (-1h)")
	term.CompleteFlag(c, "from", cobra.FixedCompletions([]string{"start", "end"}, cobra.ShellCompDirectiveNoFileComp))
	flags.Int64VarP(&f.Count, "count", "n", 0, "stop after this many records (default: no limit)")
	flags.BoolVarP(&f.Follow, "follow", "f", false, "keep waiting for new records")
	flags.BoolVar(&f.Uncommitted, "uncommitted", false, "include records of open and aborted transactions")
	flags.Int32VarP(&f.Partition, "partition", "p", -1, "only this partition")
	flags.Lookup("partition").DefValue = "0" // so that the help does not show -1, which is refused
	flags.StringVar(&f.share, "share", "", "take records as a member of this share group")
	term.CompleteFlag(c, "share", r.CompleteWith(groupNames))
	flags.BoolVarP(&f.keys, "keys", "k", false, "print the key and a tab before the value")
	flags.String("format", "", "print each record by this format string, as kcat -f does")
	flags.BoolVar(&f.decode, "decode", false, "print Avro, Protobuf and JSON of a registered schema as JSON (default: on a terminal; =false turns it off)")
	term.OutputFlag(c, &f.output)
	r.AddRegistryFlags(c)
	return c
}

// unframer returns nil if records are printed as they are. Unless the user asks, scripts get them that way.
func (f *consumeFlags) unframer(c *cobra.Command, t *term.Terminal, r *remote.Cluster, cl *client.Client) (*unframer, error) {
	if !f.decode && (c.Flags().Changed("decode") || !t.OutIsTerminal() || f.format != nil) {
		return nil, nil
	}
	registry, err := r.Registry(cl.Cluster())
	return &unframer{decoder: framed.NewDecoder(registry, r.Timeout), term: t, keys: f.keys || f.format != nil || f.output == "json", strict: f.decode}, err
}

func (f *consumeFlags) consume(ctx context.Context, t *term.Terminal, cl *client.Client, topic string, u *unframer) error {
	out := bufio.NewWriterSize(t, 64<<10)
	err := f.Scan(ctx, cl, topic, func(tp client.TopicPartition, r *client.Records) error {
		return f.decodeAndPrint(ctx, out, u, tp, r)
	}, out.Flush)
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		err = nil
	}
	return errors.Join(err, out.Flush(), u.result())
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

func (f *consumeFlags) decodeAndPrint(ctx context.Context, out *bufio.Writer, u *unframer, tp client.TopicPartition, r *client.Records) (err error) {
	if u != nil {
		if r, err = u.decode(ctx, tp, r); err != nil {
			return err
		}
	}
	return f.print(out, tp, r)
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
