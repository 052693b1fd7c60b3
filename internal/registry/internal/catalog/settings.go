package catalog

import (
	"cmp"
	"slices"
	"strings"
)

// The modes. The override holds for all subjects, whatever their own mode.
const (
	readWrite    = "READWRITE"
	readOnly     = "READONLY"
	overrideMode = "READONLY_OVERRIDE"
	importMode   = "IMPORT"
)

var (
	modes  = []string{readWrite, readOnly, overrideMode, importMode}
	levels = []string{"BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE", "NONE"}
)

var errForeign = Errorf(NotPermitted, "Another registry writes the topic _schemas, so this one only reads it. "+
	`To take over, stop the other, then PUT /mode?force=true with {"mode": "READWRITE"}`)

// In this file the subject "" stands for the registry's default.

// OwnLevel returns the compatibility level that is set for a subject, or "".
func (c *Catalog) OwnLevel(subject string) string {
	return c.settings[slot{Type: configKey, Subject: subject}]
}

// Level returns the compatibility level that applies to a subject.
func (c *Catalog) Level(subject string) string {
	return cmp.Or(c.OwnLevel(subject), c.OwnLevel(""), levels[0])
}

// OwnMode returns the mode that is set for a subject, or "".
func (c *Catalog) OwnMode(subject string) string {
	return c.settings[slot{Type: modeKey, Subject: subject}]
}

// Mode returns the mode that applies to a subject.
func (c *Catalog) Mode(subject string) string {
	switch {
	case c.foreign:
		return readOnly
	case c.OwnMode("") == overrideMode:
		return overrideMode
	}
	return cmp.Or(c.OwnMode(subject), c.OwnMode(""), readWrite)
}

func (c *Catalog) writable(subject string) error {
	if c.foreign {
		return errForeign
	}
	if mode := c.Mode(subject); mode == readOnly || mode == overrideMode {
		return Errorf(NotPermitted, "The mode is %s", mode)
	}
	return nil
}

// SetLevel returns the records that set a compatibility level.
func (c *Catalog) SetLevel(subject, level string) ([]Record, error) {
	if !slices.Contains(levels, level) {
		return nil, Errorf(InvalidLevel, "Invalid compatibility level %.40q: use one of %s", level, strings.Join(levels, ", "))
	}
	return []Record{c.put(slot{Type: configKey, Subject: subject}, value{Subject: subject, Level: level})}, cmp.Or(c.writable(subject), c.room(0))
}

// UnsetLevel returns the records that remove a compatibility level.
func (c *Catalog) UnsetLevel(subject string) ([]Record, error) {
	if subject != "" && c.OwnLevel(subject) == "" {
		return nil, Errorf(NoSubject, "Subject %q has no compatibility level of its own", subject)
	}
	return c.remove(slot{Type: configKey, Subject: subject}), c.writable(subject)
}

// SetMode returns the records that set a mode. With force it allows imports beside existing schemas, and
// the default mode adopts another registry's topic.
func (c *Catalog) SetMode(subject, mode string, force bool) ([]Record, error) {
	inUse := func(name string) bool { return cmp.Or(subject, name) == name && len(live(c.subjects[name])) > 0 }
	switch {
	case !slices.Contains(modes, mode):
		return nil, Errorf(InvalidMode, "Invalid mode %.40q: use one of %s", mode, strings.Join(modes, ", "))
	case c.foreign && (subject != "" || !force):
		return nil, errForeign
	case mode == importMode && !force && c.Mode(subject) != importMode && slices.ContainsFunc(c.Subjects(), inUse):
		return nil, Errorf(NotPermitted, "Schemas exist already; force=true allows imports beside them")
	case subject != "" && c.OwnMode(subject) == "":
		if err := c.room(0); err != nil {
			return nil, err
		}
	}
	return []Record{c.put(slot{Type: modeKey, Subject: subject}, value{Subject: subject, Mode: mode})}, nil
}

// UnsetMode returns the records that remove a mode.
func (c *Catalog) UnsetMode(subject string) ([]Record, error) {
	switch {
	case c.foreign:
		return nil, errForeign
	case subject != "" && c.OwnMode(subject) == "":
		return nil, Errorf(NoSubject, "Subject %q has no mode of its own", subject)
	}
	return c.remove(slot{Type: modeKey, Subject: subject}), nil
}
