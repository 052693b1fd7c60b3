package pgwire

import (
	"cmp"
	"iter"
	"maps"
	"strings"
	"time"
)

// maxSettingBytes bounds a name with its value, and maxSettings their number, since each query takes them all along.
const (
	maxSettingBytes = 4 << 10
	maxSettings     = 128
)

// settings are those of a session, by their names in lower case.
type settings struct {
	account   *account
	initial   map[string]string // what RESET returns to
	committed map[string]string // where that differs
	changes   []change          // of the open transaction
	current   map[string]string // all of the above; nil until it is needed
	reported  map[string]string
}

type change struct {
	name, value string
	reset       bool
	local       bool // it ends with the transaction
}

func (c change) bytes() int { return entryBytes + len(c.name) + len(c.value) }

// begin sets the initial values, from those of a startup message.
func (s *settings) begin(user, database, zone string, parameters map[string]string) error {
	s.initial, s.committed = map[string]string{}, map[string]string{}
	s.reported = map[string]string{}
	for name, d := range definitions {
		s.initial[name] = d.value
	}
	s.initial[timeZone], s.initial[searchPath] = zone, quoteName(database)
	s.initial["session_authorization"] = user
	given, err := parseOptions(parameters["options"])
	if err != nil {
		return err
	}
	for name, value := range parameters {
		if name != "user" && name != "database" && name != "options" {
			given[strings.ToLower(name)] = value
		}
	}
	bytes := 0
	for name, value := range given {
		if s.initial[name], err = checkSetting(name, value, s.initial[name]); err != nil {
			return err
		}
		bytes += change{name: name, value: value}.bytes()
	}
	if len(s.initial) > maxSettings {
		return errorf(programLimitExceeded, "a session can have %d settings; let the client send fewer", maxSettings)
	}
	return s.account.reserve(bytes) // they fit in ownBytes, so a login that fails has nothing to release
}

// parseOptions reads the startup parameter that has a server's flags: -c NAME=VALUE, or --NAME=VALUE.
func parseOptions(options string) (map[string]string, error) {
	const space = "\x00" // stands for one that is escaped, since the text can have none
	given := map[string]string{}
	for flag := range strings.FieldsSeq(strings.NewReplacer(`\ `, space, `\\`, `\`).Replace(options)) {
		if flag == "-c" {
			continue
		}
		name, value, ok := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(flag, "-c"), "--"), "=")
		if !ok {
			return nil, errorf(syntaxError, "the option %.60q is not -c NAME=VALUE", flag)
		}
		given[strings.ToLower(strings.ReplaceAll(name, "-", "_"))] = strings.ReplaceAll(value, space, " ")
	}
	return given, nil
}

// all returns the present values. The caller must not modify them.
func (s *settings) all() map[string]string {
	if s.current == nil {
		s.current = maps.Clone(s.initial)
		maps.Copy(s.current, s.committed)
		for _, c := range s.changes {
			s.apply(c)
		}
	}
	return s.current
}

func (s *settings) apply(c change) {
	_, present := s.current[c.name]
	switch initial, found := s.initial[c.name]; {
	case !c.reset:
		s.current[c.name] = c.value
	case found:
		s.current[c.name] = initial
	case c.local && present: // it returns after the transaction, so it still counts towards maxSettings
		s.current[c.name] = ""
	default:
		delete(s.current, c.name)
	}
}

func (s *settings) get(name string) string { return s.all()[name] }

func (s *settings) set(name, value string, local bool) error {
	value, err := checkSetting(name, value, s.get(name))
	if err != nil {
		return err
	}
	if _, found := s.all()[name]; !found && len(s.all()) >= maxSettings {
		return errorf(programLimitExceeded, "the session has %d settings already; run RESET ALL", maxSettings)
	}
	return s.add(change{name: name, value: value, local: local})
}

func (s *settings) reset(name string, local bool) error {
	return s.add(change{name: name, reset: true, local: local})
}

func (s *settings) resetAll() error {
	for name, value := range maps.Clone(s.all()) {
		if initial, found := s.initial[name]; !found || value != initial {
			if err := s.reset(name, false); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *settings) add(c change) error {
	if err := s.account.reserve(c.bytes()); err != nil {
		return err
	}
	s.all()
	s.apply(c)
	s.changes = append(s.changes, c)
	return nil
}

// commit keeps the transaction's changes, except the local ones.
func (s *settings) commit() {
	for _, c := range s.changes {
		if old, found := s.committed[c.name]; found && !c.local {
			s.account.release(change{name: c.name, value: old}.bytes())
			delete(s.committed, c.name)
		}
		if c.local || c.reset {
			s.account.release(c.bytes())
		} else {
			s.committed[c.name] = c.value
		}
	}
	if s.changes != nil {
		s.changes, s.current = nil, nil
	}
}

// rollBack keeps only the first so many changes.
func (s *settings) rollBack(kept int) {
	for _, c := range s.changes[kept:] {
		s.account.release(c.bytes())
		s.current = nil
	}
	s.changes = truncate(s.changes, kept)
}

// changed returns the values that clients expect to be told of, if those are new to the client.
func (s *settings) changed() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for _, name := range reportedSettings {
			value := s.get(name)
			if old, found := s.reported[name]; found && old == value {
				continue
			}
			s.reported[name] = value
			if !yield(spelling(name), value) {
				return
			}
		}
	}
}

// schemas returns those of the search path.
func (s *settings) schemas(user string) (names []string) {
	for item := range strings.SplitSeq(s.get(searchPath), ",") { // no pipeline has a comma in its name
		item = strings.TrimSpace(item)
		name := strings.ToLower(item)
		if len(item) > 1 && item[0] == '"' {
			name = strings.ReplaceAll(strings.TrimSuffix(item[1:], `"`), `""`, `"`)
		}
		if name == "$user" {
			name = user
		}
		if name != "" {
			names = append(names, name)
		}
	}
	return names
}

// timeout returns 0 for none.
func (s *settings) timeout() time.Duration {
	limit, _ := parseTimeout(s.get(statementTimeout)) // it has been checked
	return limit
}

func spelling(name string) string { return cmp.Or(definitions[name].spelling, name) }
