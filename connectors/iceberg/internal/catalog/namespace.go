package catalog

import (
	"context"
	"net/http"
	"strings"
)

// deletion is the request for the method DELETE.
type deletion struct{}

// For returns a client of another table, which shares the connections and the login.
func (c *Client) For(name Name) *Client {
	var levels []string
	for _, level := range name.Namespace {
		levels = append(levels, escape(level))
	}
	other := *c
	other.name, other.tables = name, c.namespaces+"/"+strings.Join(levels, c.separator)+"/tables"
	return &other
}

// List returns the names of the tables in the client's namespace, which need not exist.
func (c *Client) List(ctx context.Context) (names []string, _ error) {
	for query := ""; ; {
		var page struct {
			Identifiers []Name
			Next        string `json:"next-page-token"`
		}
		err := c.call(ctx, "list the namespace "+strings.Join(c.name.Namespace, "."), c.tables+query, nil, &page)
		if statusOf(err) == http.StatusNotFound {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		for _, n := range page.Identifiers {
			names = append(names, n.Table)
		}
		next := "?pageToken=" + escape(page.Next)
		if page.Next == "" || next == query {
			return names, nil
		}
		query = next
	}
}

// Rename renames the table, and creates its new namespace if need be.
func (c *Client) Rename(ctx context.Context, to Name) error {
	if err := c.For(to).createNamespace(ctx); err != nil && statusOf(err) == 0 {
		return err
	}
	address := strings.TrimSuffix(c.namespaces, "namespaces") + "tables/rename"
	return c.call(ctx, "rename "+c.name.String(), address, object{"source": c.name, "destination": to}, nil)
}

// Drop drops the table. It asks for a purge only where nothing else is accepted, as on S3 Tables: a renamed table
// can share its folder with the next of its old name.
func (c *Client) Drop(ctx context.Context) error {
	address := c.tables + "/" + escape(c.name.Table)
	err := c.call(ctx, "drop "+c.name.String(), address, deletion{}, nil)
	if statusOf(err) == http.StatusBadRequest {
		err = c.call(ctx, "drop "+c.name.String(), address+"?purgeRequested=true", deletion{}, nil)
	}
	return err
}
