package pgwire

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/text/calendar"
)

// The settings that take effect.
const (
	timeZone         = "timezone"
	dateStyle        = "datestyle"
	searchPath       = "search_path"
	statementTimeout = "statement_timeout"
)

// The values of DateStyle. They differ in how 01/02/2026 is read.
const (
	monthFirst = "ISO, MDY"
	dayFirst   = "ISO, DMY"
)

var errIsolation = errorf(featureNotSupported, "each statement sees the latest commit, so only READ COMMITTED is supported; to compare results at one commit, read them in one statement")

// definition is a setting that every session has. Any other is only remembered.
type definition struct {
	spelling string // if it is not in lower case
	value    string // at first
	// check returns a value as SHOW prints it, or "" to keep the current value. If check is nil, the setting is only remembered.
	check func(value string) (string, error)
}

var definitions = map[string]definition{
	timeZone:         {"TimeZone", "UTC", checkZone},
	dateStyle:        {"DateStyle", monthFirst, checkDateStyle},
	searchPath:       {},
	statementTimeout: {"", "0", checkTimeout},

	"application_name":              {},
	"default_table_access_method":   {value: "heap"},
	"default_transaction_read_only": {value: "on"},
	"extra_float_digits":            {value: "1"}, // floats always have all their digits
	"transaction_read_only":         {value: "on"},

	// Clients would misread what they get if they could change these.
	"bytea_output":                  only("", "hex"),
	"client_encoding":               only("", "UTF8", "UTF-8", "'UTF-8'", "UNICODE", "SQL_ASCII"),
	"intervalstyle":                 only("IntervalStyle", "postgres"),
	"standard_conforming_strings":   only("", "on", "true"),
	"default_transaction_isolation": {"", "read committed", checkIsolation},
	"transaction_isolation":         {"", "read committed", checkIsolation},

	"integer_datetimes":     only("", "on"),
	"is_superuser":          only("", "off"),
	"max_identifier_length": only("", "63"),
	"max_index_keys":        only("", "32"),
	"replication":           only("", "false", "off", "no", "0"),
	"role":                  only("", "none"),
	"server_encoding":       only("", "UTF8"),
	"server_version":        only("", "15.0"),
	"server_version_num":    only("", "150000"),
	"session_authorization": {check: func(string) (string, error) {
		return "", errorf(featureNotSupported, "a session has the rights of its login; connect as the other user")
	}},
}

// reportedSettings are those that PostgreSQL sends unasked.
var reportedSettings = []string{
	"application_name", "client_encoding", dateStyle, "default_transaction_read_only", "integer_datetimes", "intervalstyle",
	"is_superuser", "server_encoding", "server_version", "session_authorization", "standard_conforming_strings", timeZone,
}

// only defines a setting with one value, which has some other spellings.
func only(spelling, value string, others ...string) definition {
	return definition{spelling, value, func(given string) (string, error) {
		if !slices.ContainsFunc(slices.Concat(others, []string{value}), func(same string) bool { return strings.EqualFold(given, same) }) {
			return "", errorf(featureNotSupported, "it is always %q on this server; let the client ask for that, or for nothing", value)
		}
		return value, nil
	}}
}

// checkSetting returns a value as SHOW prints it.
func checkSetting(name, value, current string) (string, error) {
	if len(name)+len(value) > maxSettingBytes || !utf8.ValidString(name) || !utf8.ValidString(value) {
		return "", errorf(invalidParameterValue, "a setting must be UTF-8 text of at most %d bytes", maxSettingBytes)
	}
	check := definitions[name].check
	if check == nil {
		return value, nil
	}
	checked, err := check(value)
	if err != nil {
		return "", errorf(fromHost(err, 0).code, "%s cannot be %.60q: %v", spelling(name), value, err)
	}
	return cmp.Or(checked, current), nil
}

func checkIsolation(value string) (string, error) {
	if level := strings.ToLower(value); level != "read committed" && level != "read uncommitted" {
		return "", errIsolation
	}
	return "read committed", nil
}

// checkDateStyle returns "" for a value that names no order of day and month.
func checkDateStyle(value string) (style string, _ error) {
	for word := range strings.SplitSeq(strings.ToLower(value), ",") {
		switch strings.TrimSpace(word) {
		case "iso":
		case "mdy", "us", "noneuro", "noneuropean":
			style = monthFirst
		case "dmy", "euro", "european":
			style = dayFirst
		default:
			return "", errorf(featureNotSupported, "dates are always written in the style ISO; let the client ask for %q or %q", monthFirst, dayFirst)
		}
	}
	return style, nil
}

// These match the offsets of whole hours. As in PostgreSQL, a number or an interval counts east of Greenwich, and
// POSIX's notation, such as GMT+2 or +02:00, counts west.
var (
	hoursEast = regexp.MustCompile(`(?i)^(?:([-+]?\d+)(?:\.0*)?|interval *' *([-+]?\d\d?)(?: *hours?|(?::00){1,2}) *')$`)
	hoursWest = regexp.MustCompile(`(?i)^(?:(?:GMT|UTC|<[-+\d]+>)([-+]\d\d?)|([-+]?\d\d?):00)(?::00)?$`)
)

func checkZone(value string) (string, error) {
	if m := hoursWest.FindStringSubmatch(value); m != nil {
		hours, _ := strconv.Atoi(m[1] + m[2])
		value = fmt.Sprintf("Etc/GMT%+d", hours)
	} else if m := hoursEast.FindStringSubmatch(value); m != nil {
		hours, _ := strconv.Atoi(m[1] + m[2]) // no zone has the number that an overflow gives
		value = fmt.Sprintf("Etc/GMT%+d", -hours)
	}
	value = calendar.ZoneSpelling(value)
	if _, err := calendar.Zone(value); err != nil {
		return "", errorf(invalidParameterValue, "it is neither a known time zone nor an offset of whole hours from -12 to +14; write a name such as UTC or Asia/Kolkata")
	}
	return value, nil
}

var (
	timeoutForm  = regexp.MustCompile(`^(\d{1,10}(?:\.\d+)?) *(ms|s|min|h|)$`)
	timeoutUnits = map[string]time.Duration{"ms": time.Millisecond, "s": time.Second, "min": time.Minute, "h": time.Hour}
)

func checkTimeout(value string) (string, error) {
	limit, ok := parseTimeout(value)
	if !ok {
		return "", errorf(invalidParameterValue, "write milliseconds, or a length such as '5s'")
	}
	for _, unit := range []string{"h", "min", "s", "ms"} {
		if limit > 0 && limit%timeoutUnits[unit] == 0 {
			return fmt.Sprint(int64(limit/timeoutUnits[unit]), unit), nil
		}
	}
	return "0", nil
}

func parseTimeout(value string) (_ time.Duration, ok bool) {
	const longest = 1<<31 - 1 // milliseconds, as in PostgreSQL
	m := timeoutForm.FindStringSubmatch(strings.TrimSpace(value))
	if m == nil {
		return 0, false
	}
	count, _ := strconv.ParseFloat(m[1], 64)
	ms := count * float64(timeoutUnits[cmp.Or(m[2], "ms")].Milliseconds())
	return time.Duration(ms) * time.Millisecond, ms <= longest
}
