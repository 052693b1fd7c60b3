package registry

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/registry/internal/catalog"
)

// inherits reports whether the request is satisfied with the registry's default.
func (c *call) inherits() bool { return c.subject == "" || c.flag("defaultToGlobal") }

// settings returns the body of a request, which can set only the members known. Any other, such as a default
// rule, would be ignored.
func (c *call) settings(code int, known ...string) (body map[string]any, _ error) {
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	for member, value := range body {
		if !slices.Contains(known, member) && value != nil && value != false {
			return nil, catalog.Errorf(code, "This registry has no setting %.40q: send only %q", member, known[0])
		}
	}
	return body, nil
}

func upper(setting any) string {
	text, _ := setting.(string)
	return strings.ToUpper(text)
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

// setLevel also takes normalize, which needs no record: this registry always compares schemas by their meaning.
func (c *call) setLevel() (any, error) {
	body, err := c.settings(catalog.InvalidLevel, "compatibility", "normalize")
	if err != nil {
		return nil, err
	}
	answer := map[string]any{}
	if normalize, ok := body["normalize"].(bool); ok {
		answer["normalize"] = normalize
		if body["compatibility"] == nil {
			return answer, nil
		}
	}
	level := upper(body["compatibility"])
	answer["compatibility"] = level
	return answer, c.store.Update(c.Context(), func(in *catalog.Catalog) ([]catalog.Record, error) {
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
	body, err := c.settings(catalog.InvalidMode, "mode")
	if err != nil {
		return nil, err
	}
	mode := upper(body["mode"])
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
