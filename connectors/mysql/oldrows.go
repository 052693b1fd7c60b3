package mysql

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// This file tells what ALTER TABLE leaves in a table's rows, where its text alone shows that.

var (
	// textLengths are the characters that fit into each type, in any character set.
	textLengths = map[string]int{"tinytext": 1<<6 - 1, "text": 1<<14 - 1, "mediumtext": 1<<22 - 1, "longtext": 1<<30 - 1}

	// The group of each has the digits after the point.
	numberLiteral = regexp.MustCompile(`^(?:0|-?[1-9]\d*)(?:\.(\d+))?$`)
	exactLiterals = map[mysqlconn.Kind]*regexp.Regexp{
		mysqlconn.Int: numberLiteral, mysqlconn.Decimal: numberLiteral, mysqlconn.Double: numberLiteral, mysqlconn.Float: regexp.MustCompile(`^\d()$`),
		mysqlconn.Date:     regexp.MustCompile(`^\d{4}-\d\d-\d\d()$`),
		mysqlconn.DateTime: regexp.MustCompile(`^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.(\d+))?$`),
	}
)

// redefinesSafely reports whether a strict server keeps all values of a type when it gives them a definition.
func redefinesSafely(typeName string, d binlog.Definition) bool {
	was, now := mysqlconn.ParseType(typeName), mysqlconn.ParseType(d.TypeName)
	switch was.Kind {
	case mysqlconn.Char, mysqlconn.Text: // in any mode, it cuts trailing spaces that do not fit
		shrinks := cmp.Or(textLengths[d.TypeName], now.Size) < cmp.Or(textLengths[typeName], was.Size) || was.Size == 0 && now.Size > 0
		return was.Continues(now) && !shrinks
	case mysqlconn.Enum, mysqlconn.Set:
		return now.Kind == was.Kind
	case mysqlconn.Int, mysqlconn.Decimal, mysqlconn.Date, mysqlconn.DateTime, mysqlconn.Time:
		return was.Continues(now)
	case mysqlconn.Timestamp: // a null can become the present time
		return was.Continues(now) && d.Null
	}
	return was.Kind != "" && d.TypeName == typeName
}

// fillOf returns the value that an added column has got in the old rows, or nil if only a snapshot can tell.
func fillOf(d binlog.Definition, now mysqlconn.Column) *capture.Value {
	t, text := mysqlconn.ParseType(d.TypeName), d.Literal
	isText := t.Kind == mysqlconn.Text || t.Kind == mysqlconn.Char
	switch pattern := exactLiterals[t.Kind]; {
	case t.Kind == "", d.Default == binlog.OtherDefault, now.Generated:
		return nil
	case d.Default == binlog.NoDefault && !d.NotNull:
		if t.Kind == mysqlconn.Timestamp && !d.Null { // that depends on explicit_defaults_for_timestamp
			return nil
		}
		return &capture.Value{Presence: capture.Null}
	case t.Kind != now.Kind:
		return nil
	case isText && t.Size == 0 && text == "" && !d.NotNull: // MySQL can ignore this default of a TEXT
		return nil
	case isText && d.Default != binlog.NumberDefault && !strings.HasSuffix(text, " "):
	case t.Kind == mysqlconn.Enum && d.Default == binlog.StringDefault && slices.Contains(now.Labels, text):
	case pattern != nil:
		if d.Default == binlog.NoDefault {
			text = "0"
		}
		match := pattern.FindStringSubmatch(text)
		if match == nil || len(match[1]) > t.Scale && d.TypeName != "double" {
			return nil
		}
		if t.Kind == mysqlconn.Decimal && t.Scale > 0 { // a wide one travels as this text
			whole, _, _ := strings.Cut(text, ".")
			text = whole + "." + match[1] + strings.Repeat("0", t.Scale-len(match[1]))
		}
	default:
		return nil
	}
	return &capture.Value{Presence: capture.Present, Text: []byte(text)}
}
