package registry

import (
	"strings"

	"github.com/millrace/millrace/registry/internal/catalog"
)

// inherits reports whether the request is satisfied with the registry's default.
func (c *call) inherits() bool { return c.subject == "" || c.flag("defaultToGlobal") }

// setting returns the one member that a body can have. Any other, such as a default rule, would be ignored.
func (c *call) setting(name string, code int) (string, error) {
	var body map[string]any
	if err := c.decode(&body); err != nil {
		return "", err
	}
	for member, value := range body {
		if member != name && value != nil && value != false {
			return "", catalog.Errorf(code, "This registry has no setting %.40q: send only %q", member, name)
		}
	}
	value, _ := body[name].(string)
	return strings.ToUpper(value), nil
}

func (c *call) getLevel() (any, error) {
	in, err := c.read()
	if err != nil {
		return nil, err
	}
	if in.OwnLevel(c.subject) == "" && !c.inherits() {
		return nil, catalog.Errorf(catalog.NoSubjectLevel, "Subject %q has no compatibility level of its own", c.subject)
	}
	return map[string]string{"compatibilityLevel": in.Level(c.subject)}, nil
}

func (c *call) setLevel() (any, error) {
	level, err := c.setting("compatibility", catalog.InvalidLevel)
	if err != nil {
		return nil, err
	}
	return map[string]string{"compatibility": level}, c.store.Update(c.Context(), func(in *catalog.Catalog) ([]catalog.Record, error) {
		return in.SetLevel(c.subject, level)
	})
}

func (c *call) unsetLevel() (any, error) {
	was := map[string]string{}
	return was, c.store.Update(c.Context(), func(in *catalog.Catalog) ([]catalog.Record, error) {
		was["compatibilityLevel"] = in.Level(c.subject)
		return in.UnsetLevel(c.subject)
	})
}

func (c *call) getMode() (any, error) {
	in, err := c.read()
	if err != nil {
		return nil, err
	}
	if in.OwnMode(c.subject) == "" && !c.inherits() {
		return nil, catalog.Errorf(catalog.NoSubjectMode, "Subject %q has no mode of its own", c.subject)
	}
	return map[string]string{"mode": in.Mode(c.subject)}, nil
}

func (c *call) setMode() (any, error) {
	mode, err := c.setting("mode", catalog.InvalidMode)
	if err != nil {
		return nil, err
	}
	return map[string]string{"mode": mode}, c.store.Update(c.Context(), func(in *catalog.Catalog) ([]catalog.Record, error) {
		return in.SetMode(c.subject, mode, c.flag("force"))
	})
}

func (c *call) unsetMode() (any, error) {
	was := map[string]string{}
	return was, c.store.Update(c.Context(), func(in *catalog.Catalog) ([]catalog.Record, error) {
		was["mode"] = in.Mode(c.subject)
		return in.UnsetMode(c.subject)
	})
}
