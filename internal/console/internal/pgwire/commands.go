package pgwire

import (
	"bytes"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/millrace/millrace/internal/console/internal/queries"
	"github.com/millrace/millrace/internal/db/pgtypes"
	"github.com/millrace/millrace/internal/sql"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// command is a statement that the session itself carries out. It has run or show, unless it is empty.
type command struct {
	tag      string
	recovers bool // a failed transaction takes it
	run      func(*session) error

	columns []sql.Column
	show    func(*session, []queries.Parameter) ([][]string, error)
	// booleanParameters has the numbers of the parameters that are not text.
	booleanParameters []int
}

// commands has the parser of each command, by its first word.
var commands = map[string]func(*words) (*command, error){
	"begin": parseBegin, "start": parseBegin, "commit": parseEnd, "end": parseEnd, "rollback": parseEnd, "abort": parseEnd,
	"savepoint": parseSavepoint, "release": parseRelease,
	"set": parseSet, "reset": parseReset, "show": parseShow,
	"deallocate": parseDeallocate, "close": parseClose, "unlisten": parseUnlisten, "discard": parseDiscard,
}

var writes = strings.Fields("alter cluster comment create delete drop grant import insert merge reassign refresh reindex revoke security truncate update vacuum")

// unsupported has what to do in place of PostgreSQL's other statements.
var unsupported = map[string]string{
	"copy":    `run the SELECT itself, which psql --csv prints as CSV, or write COPY (SELECT …) TO STDOUT (FORMAT binary)`,
	"declare": noCursors, "fetch": noCursors, "move": noCursors,
	"prepare": "let the driver prepare the statement", "execute": "let the driver prepare the statement",
	"listen": "consume the sink's topic, or use millrace query --follow",
	"table":  "write SELECT * FROM", "explain": onlySelect, "analyze": onlySelect, "call": onlySelect, "checkpoint": onlySelect,
	"do": onlySelect, "load": onlySelect, "lock": onlySelect, "notify": onlySelect,
}

const (
	onlySelect = "this server runs SELECT, SET and SHOW"
	noCursors  = "run the SELECT itself, without a named cursor or psql's FETCH_COUNT"
)

// parseCommand parses a statement that is not for the host.
func parseCommand(c syntax.Command) (*command, error) {
	if len(c.Words) == 0 {
		return &command{recovers: true}, nil
	}
	w := &words{first: c.Words[0].Key, rest: c.Words[1:]}
	parse := commands[w.first]
	if isQuery(c) {
		parse = parseSetConfig
	}
	switch {
	case slices.Contains(writes, w.first), w.first == "copy" && w.has("from") && !w.has("to"):
		return nil, errWrite
	case unsupported[w.first] != "":
		return nil, errorf(featureNotSupported, "%s is not supported; %s", strings.ToUpper(w.first), unsupported[w.first])
	case parse == nil:
		e := errorf(syntaxError, "syntax error at or near %.60q; %s", c.Words[0].Text, onlySelect)
		e.position = c.Words[0].From + 1
		return nil, e
	case c.Fault != nil:
		e := errorf(syntaxError, "%v", c.Fault)
		e.position = c.Fault.From + 1
		return nil, e
	}
	parsed, err := parse(w)
	if err == nil && len(w.rest) > 0 {
		err = w.unexpected()
	}
	if err != nil {
		return nil, err
	}
	return parsed, nil
}

func (s *session) runCommand(c *command) error {
	if c.run == nil {
		s.send(&pgproto3.EmptyQueryResponse{})
		return nil
	}
	tag := c.tag
	if s.transaction.failed { // not even COMMIT can do more
		tag = "ROLLBACK"
	}
	if err := c.run(s); err != nil {
		return err
	}
	s.send(&pgproto3.CommandComplete{CommandTag: []byte(tag)})
	return nil
}

// show returns the rows of SHOW or set_config, and their size in bytes. Text has the same bytes in both formats.
func (s *session) show(c *command, parameters []queries.Parameter) (_ *queries.Rows, size int, _ error) {
	rows, err := c.show(s, parameters)
	var messages []byte
	for _, row := range rows {
		var m pgproto3.DataRow
		for _, value := range row {
			m.Values = append(m.Values, []byte(value))
		}
		messages, _ = m.Encode(messages) // the settings are far smaller than a message can be
	}
	if err != nil {
		return nil, 0, err
	}
	return &queries.Rows{Shape: queries.Shape{Columns: c.columns}, ReadCloser: io.NopCloser(bytes.NewReader(messages))}, cap(messages), nil
}

func parseBegin(w *words) (*command, error) {
	tag := "BEGIN"
	if w.first == "start" {
		tag = "START TRANSACTION"
	}
	w.acceptAny("work", "transaction")
	return &command{tag: tag, run: (*session).beginTransaction}, parseModes(w)
}

// parseModes reads those of a transaction. READ WRITE does no harm, since each write is refused.
func parseModes(w *words) error {
	for len(w.rest) > 0 {
		switch {
		case w.accept("isolation", "level", "read", "committed"), w.accept("isolation", "level", "read", "uncommitted"):
		case w.accept("isolation", "level", "repeatable", "read"), w.accept("isolation", "level", "serializable"):
			return errIsolation
		case w.accept("read", "only"), w.accept("read", "write"), w.accept("not", "deferrable"), w.acceptAny("deferrable", ","):
		default:
			return w.unexpected()
		}
	}
	return nil
}

func parseEnd(w *words) (*command, error) {
	commit := w.first == "commit" || w.first == "end"
	c := &command{tag: "ROLLBACK", recovers: true}
	if commit {
		c.tag = "COMMIT"
	}
	w.acceptAny("work", "transaction")
	if !commit && w.accept("to") {
		name, err := w.savepoint()
		c.run = func(s *session) error { return s.rollBackTo(name) }
		return c, err
	}
	chain := !w.accept("and", "no", "chain") && w.accept("and", "chain")
	c.run = func(s *session) error { return s.endBlock(commit, chain) }
	return c, nil
}

func parseSavepoint(w *words) (*command, error) {
	name, err := w.name()
	return &command{tag: "SAVEPOINT", run: func(s *session) error { return s.addSavepoint(name) }}, err
}

func parseRelease(w *words) (*command, error) {
	name, err := w.savepoint()
	return &command{tag: "RELEASE", run: func(s *session) error { return s.releaseSavepoint(name) }}, err
}

func parseSet(w *words) (*command, error) {
	c := &command{tag: "SET", run: func(*session) error { return nil }}
	if w.accept("session", "characteristics", "as", "transaction") || w.accept("transaction") {
		return c, parseModes(w)
	}
	local := w.accept("local")
	if !w.is("session", "authorization") {
		w.accept("session")
	}
	name, special, err := w.setting()
	if err != nil {
		return nil, err
	}
	if !w.acceptAny("to", "=") && !special {
		return nil, w.unexpected()
	}
	if w.accept("default") || name == timeZone && w.accept("local") {
		c.run = func(s *session) error { return s.settings.reset(name, local) }
		return c, nil
	}
	var value string
	if name == timeZone && w.accept("interval") {
		value, err = w.interval()
	} else {
		value, err = w.value(name == searchPath)
	}
	c.run = func(s *session) error { return s.settings.set(name, value, local) }
	return c, err
}

func parseReset(w *words) (*command, error) {
	if w.accept("all") {
		return &command{tag: "RESET", run: func(s *session) error { return s.settings.resetAll() }}, nil
	}
	name, _, err := w.setting()
	return &command{tag: "RESET", run: func(s *session) error { return s.settings.reset(name, false) }}, err
}

func parseShow(w *words) (*command, error) {
	text := pgtypes.Type{Base: pgtypes.Text}
	if w.accept("all") {
		return &command{tag: "SHOW", columns: []sql.Column{{Name: "name", Type: text}, {Name: "setting", Type: text}, {Name: "description", Type: text}}, show: showAll}, nil
	}
	name, _, err := w.setting()
	show := func(s *session, _ []queries.Parameter) ([][]string, error) {
		value, found := s.settings.all()[name]
		if !found {
			return nil, errorf(undefinedObject, "unrecognized configuration parameter %q; SHOW ALL lists them", name)
		}
		return [][]string{{value}}, nil
	}
	return &command{tag: "SHOW", columns: []sql.Column{{Name: spelling(name), Type: text}}, show: show}, err
}

func showAll(s *session, _ []queries.Parameter) (rows [][]string, _ error) {
	all := s.settings.all()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		rows = append(rows, []string{spelling(name), all[name], ""})
	}
	return rows, nil
}

func parseDeallocate(w *words) (*command, error) {
	w.accept("prepare")
	if w.accept("all") {
		return &command{tag: "DEALLOCATE ALL", run: (*session).deallocateAll}, nil
	}
	name, err := w.name()
	return &command{tag: "DEALLOCATE", run: func(s *session) error {
		_, err := s.statement(name)
		s.closeStatement(name)
		return err
	}}, err
}

func (s *session) deallocateAll() error {
	for name := range s.statements.byName {
		if name != "" {
			s.closeStatement(name)
		}
	}
	return nil
}

func parseClose(w *words) (*command, error) {
	if w.accept("all") {
		return &command{tag: "CLOSE CURSOR ALL", run: func(s *session) error {
			s.closePortals()
			return nil
		}}, nil
	}
	name, err := w.name()
	return &command{tag: "CLOSE CURSOR", run: func(s *session) error {
		_, err := s.portal(name)
		s.closePortal(name)
		return err
	}}, err
}

func parseUnlisten(w *words) (_ *command, err error) {
	if !w.accept("*") {
		_, err = w.name()
	}
	return &command{tag: "UNLISTEN", run: func(*session) error { return nil }}, err
}

func parseDiscard(w *words) (*command, error) {
	if !w.accept("all") {
		return nil, errorf(featureNotSupported, "a session has no plans, sequences or temporary tables to discard; write DISCARD ALL")
	}
	return &command{tag: "DISCARD ALL", run: func(s *session) error {
		if s.transaction.open {
			return errorf(activeTransaction, "DISCARD ALL cannot run inside a transaction block")
		}
		s.closePortals()
		_ = s.deallocateAll() // never fails
		return s.settings.resetAll()
	}}, nil
}
