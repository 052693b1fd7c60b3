package catalog

import "slices"

// DeleteVersion returns a version's number and the records that delete it. A soft delete hides it from its
// subject, and keeps it readable by ID. Only then can it be deleted permanently.
func (c *Catalog) DeleteVersion(subject string, version int, permanent bool) (int, []Record, error) {
	s, err := c.Version(subject, version, permanent || version != Latest)
	switch {
	case err != nil:
		return 0, nil, err
	case s.Deleted && !permanent:
		return 0, nil, Errorf(VersionSoftDeleted, "Version %d of subject %q is soft-deleted; permanent=true deletes it for good", s.Version, subject)
	case !s.Deleted && permanent:
		return 0, nil, Errorf(VersionNotSoftDeleted, "Version %d of subject %q must be soft-deleted first: leave out permanent=true", s.Version, subject)
	}
	records, err := c.delete(subject, []*Schema{s}, permanent)
	return s.Version, records, err
}

// DeleteSubject is DeleteVersion for all versions. A permanent delete includes the subject's level and mode.
func (c *Catalog) DeleteSubject(subject string, permanent bool) (numbers []int, _ []Record, _ error) {
	versions, err := c.Versions(subject, true)
	switch remaining := live(versions); {
	case err != nil:
		return nil, nil, err
	case len(remaining) == 0 && !permanent:
		return nil, nil, Errorf(SubjectSoftDeleted, "Subject %q is soft-deleted; permanent=true deletes it for good", subject)
	case len(remaining) > 0 && permanent:
		return nil, nil, Errorf(SubjectNotSoftDeleted, "Subject %q must be soft-deleted first: leave out permanent=true", subject)
	case !permanent:
		versions = remaining
	}
	records, err := c.delete(subject, versions, permanent)
	if permanent {
		records = slices.Concat(records, c.remove(slot{Type: configKey, Subject: subject}), c.remove(slot{Type: modeKey, Subject: subject}))
	}
	for _, s := range versions {
		numbers = append(numbers, s.Version)
	}
	return numbers, records, err
}

// delete refuses to leave a schema unreadable: even a soft-deleted one needs its references.
func (c *Catalog) delete(subject string, versions []*Schema, permanent bool) (records []Record, _ error) {
	if err := c.writable(subject); err != nil {
		return nil, err
	}
	for _, s := range versions {
		for _, user := range c.ReferencedBy(s) {
			if (permanent || !user.Deleted) && !slices.Contains(versions, user) {
				return nil, Errorf(Referenced, "Schema %d refers to version %d of subject %q: delete it first", user.ID, s.Version, subject)
			}
		}
		if permanent {
			records = append(records, c.remove(s.slot())...)
		} else {
			records = append(records, c.put(s.slot(), s.softDeleted()))
		}
	}
	return records, nil
}
