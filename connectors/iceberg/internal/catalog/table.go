package catalog

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/iceberg/internal/table"
)

// Name identifies a table in its warehouse.
type Name struct {
	Namespace []string `json:"namespace"`
	Table     string   `json:"name"`
}

func (n Name) String() string { return strings.Join(n.Namespace, ".") + "." + n.Table }

// Table is a table as the catalog has sent it.
type Table struct {
	table.Metadata `json:"metadata"`
	Config         Settings `json:"config"`
	Grants         []Grant  `json:"storage-credentials"`

	token tableToken // for its commits, if the catalog has sent one
}

type object = map[string]any

// Load returns nil if the table does not exist. It refuses other versions of the format.
func (c *Client) Load(ctx context.Context) (*Table, error) {
	t, err := c.callTable(ctx, "load", nil)
	if r, ok := errors.AsType[*Refusal](err); ok && r.Status == http.StatusNotFound && r.typed {
		return nil, nil
	}
	return t, err
}

// Create creates the table and its namespace, unless they exist. The catalog assigns field IDs of its own.
// The table gets a folder in location, or without one where the catalog chooses.
func (c *Client) Create(ctx context.Context, schema table.Schema, spec table.Spec, properties map[string]string, location string) error {
	// The namespace comes first, since SeaweedFS answers 500 without it.
	refused := c.createNamespace(ctx)
	if refused != nil && statusOf(refused) == 0 {
		return refused
	}
	request := object{"name": c.name.Table, "schema": schema, "partition-spec": spec, "properties": properties, "stage-create": false}
	if location != "" {
		request["location"] = c.name.NewFolder(location)
	}
	err := c.create(ctx, c.name.String(), c.tables, request)
	if location == "" && statusOf(err) == http.StatusBadRequest && strings.Contains(strings.ToLower(errors.Unwrap(err).Error()), "location") { // as AWS Glue answers
		if location, err = c.namespaceLocation(ctx); err == nil {
			request["location"] = c.name.NewFolder(location)
			err = c.create(ctx, c.name.String(), c.tables, request)
		}
	}
	if refused != nil && statusOf(err) == http.StatusNotFound {
		return refused
	}
	return err
}

// createNamespace can return a Refusal although the namespace exists, if we may not create it.
func (c *Client) createNamespace(ctx context.Context) (err error) {
	for i := range c.name.Namespace {
		levels := c.name.Namespace[:i+1]
		err = c.create(ctx, "the namespace "+strings.Join(levels, "."), c.namespaces, object{"namespace": levels, "properties": object{}})
		if err != nil && statusOf(err) == 0 {
			break
		}
	}
	return err
}

func (c *Client) create(ctx context.Context, what, address string, request object) error {
	if err := c.call(ctx, "create "+what, address, request, nil); statusOf(err) != http.StatusConflict {
		return err
	}
	return nil
}

func (c *Client) namespaceLocation(ctx context.Context) (string, error) {
	var namespace struct{ Properties Settings }
	if err := c.call(ctx, "load the namespace of "+c.name.String(), strings.TrimSuffix(c.tables, "/tables"), nil, &namespace); err != nil {
		return "", err
	}
	if location := namespace.Properties.text("location"); location != "" {
		return location, nil
	}
	return "", &connectors.SetupError{Problem: fmt.Sprintf("the catalog chooses no folder for %s, and its namespace has none", c.name),
		Fix: "set the sink's option location, as in location: s3://BUCKET/FOLDER"}
}

// Update adds a snapshot to a branch, and sets a property.
type Update struct {
	Snapshot        *table.Snapshot
	Branch          string
	Property, Value string

	Schema    *table.Schema // if set, it becomes the current one
	EndBranch string        // is removed, if the table has it
}

// Update commits u, unless the table has changed since base.
func (c *Client) Update(ctx context.Context, base *Table, u Update) (*Table, error) {
	var updates []any
	if s := u.Schema; s != nil && s.ID != base.SchemaID {
		id := s.ID
		if base.Schema(id) == nil {
			updates = append(updates, object{"action": "add-schema", "schema": s, "last-column-id": max(base.LastFieldID(), s.Fields.LastID())})
			id = -1 // the one that was just added
		}
		updates = append(updates, object{"action": "set-current-schema", "schema-id": id})
	}
	move := struct {
		Action string `json:"action"`
		Name   string `json:"ref-name"`
		table.Ref
	}{"set-snapshot-ref", u.Branch, base.Refs[u.Branch]}
	move.Type, move.SnapshotID = "branch", u.Snapshot.ID
	updates = append(updates, object{"action": "add-snapshot", "snapshot": u.Snapshot}, move, object{"action": "set-properties", "updates": object{u.Property: u.Value}})
	if _, has := base.Refs[u.EndBranch]; has {
		updates = append(updates, object{"action": "remove-snapshot-ref", "ref-name": u.EndBranch})
	}
	return c.commit(ctx, base, updates...)
}

// RemoveSnapshots removes snapshots, unless the table has changed since base.
func (c *Client) RemoveSnapshots(ctx context.Context, base *Table, snapshots []table.Snapshot) (*Table, error) {
	var updates []any
	for _, s := range snapshots { // older catalogs take only one in each update
		updates = append(updates, object{"action": "remove-snapshots", "snapshot-ids": []int64{s.ID}})
	}
	return c.commit(ctx, base, updates...)
}

func (c *Client) commit(ctx context.Context, base *Table, updates ...any) (*Table, error) {
	var current *int64
	if s := base.Current(); s != nil {
		current = &s.ID
	}
	request := object{"identifier": c.name, "updates": updates, "requirements": []object{
		{"type": "assert-table-uuid", "uuid": base.UUID},
		{"type": "assert-ref-snapshot-id", "ref": table.Main, "snapshot-id": current},
		{"type": "assert-current-schema-id", "current-schema-id": base.SchemaID},
		{"type": "assert-default-spec-id", "default-spec-id": base.SpecID},
	}}
	t, err := c.commitWith(ctx, base.token, request)
	if base.token == "" || !refusesLogin(err) {
		return t, err
	}
	renewed, loadErr := c.Load(ctx) // the token may have expired while the files were written
	if renewed == nil {
		return nil, cmp.Or(loadErr, err)
	}
	return c.commitWith(ctx, renewed.token, request)
}

// commitWith uses the client's own login if token is empty.
func (c *Client) commitWith(ctx context.Context, token tableToken, request object) (*Table, error) {
	scoped := *c
	if token != "" {
		scoped.auth = token
	}
	t, err := scoped.callTable(ctx, "commit to", request)
	if t != nil {
		t.token = token
	}
	return t, err
}

func (c *Client) callTable(ctx context.Context, verb string, request any) (*Table, error) {
	t := &Table{}
	if err := c.call(ctx, verb+" "+c.name.String(), c.tables+"/"+escape(c.name.Table), request, t); err != nil {
		return nil, err
	}
	problem := fmt.Sprintf("%s has format version %d, and the sink writes only version %d", c.name, t.FormatVersion, table.FormatVersion)
	switch {
	case t.FormatVersion == 1:
		return nil, &connectors.SetupError{Problem: problem, Fix: "ALTER TABLE " + c.name.SQL() + " SET TBLPROPERTIES ('format-version' = '2');"}
	case t.FormatVersion > table.FormatVersion:
		return nil, &connectors.SetupError{Problem: problem, Fix: "write to another table, which has 'format-version' = '2'"}
	case t.UUID == "" || t.Schema(t.SchemaID) == nil || t.Spec(t.SpecID) == nil || t.CurrentID > 0 && t.Current() == nil:
		return nil, &connectors.SetupError{Problem: fmt.Sprintf("the catalog has sent incomplete metadata for %s", c.name), Fix: checkAddress}
	}
	if _, signed := c.auth.(sigv4); !signed && validToken.MatchString(t.Config.text("token")) {
		t.token = tableToken(t.Config.text("token"))
	}
	t.Config = merged(c.defaults, c.overrides, t.Config)
	return t, nil
}

// NewFolder returns a folder for the table. Its suffix is random, since a table that was renamed keeps its folder,
// and the maintenance of either would take the other's files for orphans.
func (n Name) NewFolder(parent string) string {
	return strings.TrimRight(parent, "/") + "/" + table.FileName(n.Table) + "-" + strings.ToLower(rand.Text()[:8])
}

// SQL returns the name as a statement has it.
func (n Name) SQL() string { return table.Ident(n.Namespace...) + "." + table.Ident(n.Table) }
