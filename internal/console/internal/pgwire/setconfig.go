package pgwire

import (
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/console/internal/queries"
	"github.com/millrace/millrace/internal/db/pgtypes"
	"github.com/millrace/millrace/internal/sql"
	"github.com/millrace/millrace/internal/sql/syntax"
)

const setConfig = "set_config"

var errSetConfig = errorf(featureNotSupported,
	"set_config needs a SELECT of its own, with only literals or parameters as arguments; write SELECT set_config('name', 'value', false), or SET")

// booleans has the spellings of a boolean.
var booleans = map[string]bool{
	"t": true, "true": true, "y": true, "yes": true, "on": true, "1": true,
	"f": false, "false": false, "n": false, "no": false, "off": false, "0": false,
}

// configCall is a call of set_config. Its arguments are the setting's name, the value, and whether the change is local.
type configCall [3]argument

// argument is a literal or a parameter.
type argument struct {
	literal   *string // nil for NULL
	parameter int     // from 1; 0 for a literal
}

// callsSetConfig reports whether a query would change the session, which the host cannot do.
func callsSetConfig(c syntax.Command) bool {
	for i := range c.Words {
		if w := (words{rest: c.Words[i:]}); w.is(setConfig, "(") {
			return true
		}
	}
	return false
}

// parseSetConfig parses a SELECT that has only calls of set_config.
func parseSetConfig(w *words) (*command, error) {
	c := &command{tag: "SELECT 1"}
	var calls []configCall
	for more := true; more; more = w.accept(",") {
		call, ok := w.configCall()
		column := sql.Column{Name: setConfig, Type: pgtypes.Type{Base: pgtypes.Text}}
		var err error
		if w.accept("as") || len(w.rest) == 1 {
			column.Name, err = w.name()
		}
		if !ok || err != nil {
			return nil, errSetConfig
		}
		calls = append(calls, call)
		c.columns = append(c.columns, column)
		c.booleanParameters = append(c.booleanParameters, call[2].parameter)
	}
	if w.first != "select" || len(w.rest) > 0 {
		return nil, errSetConfig
	}
	c.show = func(s *session, parameters []queries.Parameter) ([][]string, error) {
		var row []string
		for _, call := range calls {
			value, err := call.run(&s.settings, parameters)
			if err != nil {
				return nil, err
			}
			row = append(row, value)
		}
		return [][]string{row}, nil
	}
	return c, nil
}

func (w *words) configCall() (call configCall, ok bool) {
	w.accept("pg_catalog", ".")
	if !w.accept(setConfig, "(") {
		return call, false
	}
	for i, end := range []string{",", ",", ")"} {
		if call[i], ok = w.argument(); !ok || !w.accept(end) {
			return call, false
		}
	}
	return call, true
}

// argument also reads the cast that a driver may add.
func (w *words) argument() (a argument, ok bool) {
	if len(w.rest) == 0 {
		return a, false
	}
	word := w.rest[0]
	w.rest = w.rest[1:]
	switch {
	case word.Key == "" && word.Symbol:
		a.parameter, _ = strconv.Atoi(word.Text) // the lexer has checked it
	case word.Key == "", word.Key == "true", word.Key == "false":
		a.literal = &word.Text
	case word.Key != "null":
		return a, false
	}
	return a, !w.accept("::") || w.acceptAny("text", "varchar", "boolean", "bool")
}

// run changes the setting, and returns its new value. A null value resets the setting, as in PostgreSQL.
func (c configCall) run(s *settings, parameters []queries.Parameter) (_ string, err error) {
	var texts [len(c)]*string
	for i, a := range c {
		if texts[i], err = a.text(parameters); err != nil {
			return "", err
		}
	}
	if texts[0] == nil {
		return "", errorf(invalidParameterValue, "set_config needs the name of a setting, and not null")
	}
	local, valid := false, true
	if texts[2] != nil {
		local, valid = booleans[strings.ToLower(strings.TrimSpace(*texts[2]))]
	}
	name := strings.ToLower(*texts[0])
	switch {
	case !valid:
		err = errorf(dataException, "the last argument of set_config is %.60q; write true or false", *texts[2])
	case texts[1] == nil:
		err = s.reset(name, local)
	default:
		err = s.set(name, *texts[1], local)
	}
	return s.get(name), err
}

// text returns nil for null.
func (a argument) text(parameters []queries.Parameter) (*string, error) {
	switch {
	case a.parameter == 0:
		return a.literal, nil
	case a.parameter > len(parameters):
		return nil, errorf(undefinedParameter, "there is no parameter $%d; let the driver bind a value, or write it here", a.parameter)
	}
	p := parameters[a.parameter-1]
	if p.Type.Array || !slices.Contains([]string{"", pgtypes.Text.Name, pgtypes.Boolean.Name}, p.Type.Name) {
		return nil, errorf(undefinedFunction, "set_config takes no %s; send the parameter $%d as text", p.Type, a.parameter)
	}
	if p.Value == nil {
		return nil, nil
	}
	text, err := p.BinaryAs.TextOf(p.Value, p.BinaryAs.OID != 0)
	if err != nil {
		return nil, errorf(invalidBinaryValue, "the parameter $%d is invalid: %v", a.parameter, err)
	}
	return &text, nil
}
