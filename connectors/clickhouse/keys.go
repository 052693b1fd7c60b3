package clickhouse

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/internal/net/netconf"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// keyLister reads the keys of a target back into the pipeline's types.
type keyLister struct {
	*target
	schema *columnar.Schema // of the key, in its order
}

// list implements connectors.OutboxPlan.Keys.
func (l keyLister) list(ctx context.Context, env connectors.Env, emit func(*columnar.Batch) error) error {
	c, err := l.connect(env)
	if err != nil {
		return err
	}
	defer c.close()
	in := &inspection{target: l.target, client: c}
	table, err := in.run(ctx)
	if err != nil || table == nil {
		return err
	}
	if in.faults != nil { // the refresh must wait for them to be corrected
		return in.faults[0]
	}
	var selected []string
	var texts []flat.KeyText
	for i, name := range l.rows.Key {
		column := table.columns[slices.IndexFunc(table.columns, func(c columnInfo) bool { return c.Name == name })]
		expression, zone := l.keyText(column, l.schema.Columns[i].Type.Kind)
		selected, texts = append(selected, "hex("+expression+")"), append(texts, flat.KeyText{Hex: true, Zone: zone})
	}
	if c, err = c.upToDate(ctx, table); err != nil {
		return err
	}
	keys := flat.NewKeys(l.schema, texts, emit)
	err = c.eachRow(ctx, fmt.Sprintf("SELECT %s FROM %s FINAL", strings.Join(selected, ", "), l.table.SQL()), len(selected), keys.Add)
	if denied := exceptionOf(err, codeDenied); denied != nil {
		return fault(fmt.Sprintf("grant SELECT on %s to the user in the url, or run with --drop-state %s to keep the rows that the table lacks", l.table, env.Node), "%s", denied.Problem)
	}
	if err != nil {
		return err
	}
	return keys.Flush()
}

// keyText returns an expression for the text that flat.Keys takes, and its zone.
func (l keyLister) keyText(c columnInfo, kind columnar.Kind) (string, *time.Location) {
	typ, args := call(c.Type)
	for (typ == "Nullable" || typ == "LowCardinality") && len(args) == 1 {
		typ, args = call(args[0])
	}
	name := ident(c.Name)
	switch {
	case typ == "FixedString": // toString would drop its trailing zeros
		return name, nil
	case kind == columnar.Timestamp && (typ == "Date" || typ == "Date32"):
		return fmt.Sprintf("toString(toInt64(toInt32(%s)) * %d)", name, calendar.Day), l.zone
	case kind == columnar.Date && strings.HasPrefix(typ, "DateTime"):
		return fmt.Sprintf("left(toString(%s, '%s'), %d)", name, l.zone, len(time.DateOnly)), nil
	case kind == columnar.Timestamp:
		return "toString(toUnixTimestamp64Micro(toDateTime64(" + name + ", 6)))", nil
	default:
		return "toString(" + name + ")", nil
	}
}

// eachRow calls do for the rows of a query whose values are hexadecimal or null, which is nil. The timeout
// applies to each wait for the server, since one for all would never let a large table finish.
func (c *client) eachRow(ctx context.Context, sql string, columns int, do func(values [][]byte) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(c.timeout, func() {
		cancel(fmt.Errorf("the server has not answered for %v; if it is only slow, raise timeout", c.timeout))
	})
	defer silence.Stop()
	resp, err := c.send(ctx, url.Values{"default_format": {"TabSeparated"}}, net.Buffers{[]byte(sql)})
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		_, err := c.readAnswer(resp)
		return err
	}
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, maxAnswerBytes)
	for values := make([][]byte, 0, columns); lines.Scan(); silence.Reset(c.timeout) {
		values = slices.AppendSeq(values[:0], bytes.SplitSeq(lines.Bytes(), []byte("\t")))
		if len(values) != columns || len(bytes.Trim(lines.Bytes(), "0123456789ABCDEF\t\\N")) > 0 { // as an exception after status 200
			return connectors.Transient(fmt.Errorf("the answer ends with %.*q", maxMessage, lines.Bytes()))
		}
		for i, v := range values {
			if string(v) == `\N` {
				values[i] = nil
			}
		}
		if err := do(values); err != nil {
			return err
		}
	}
	if err := lines.Err(); err != nil {
		return netconf.Failure(err)
	}
	return nil
}
