package postgres

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors/internal/pg"
)

func TestWhichURLsShareAChangefeed(t *testing.T) {
	base := addressOf(pg.Target{URL: "postgres://u:secret@db.test/shop"})
	for url, same := range map[string]bool{
		"postgresql://u:p%40ss@DB.test:5432/shop?connect_timeout=3": true,
		"postgres://db.test/?user=u&dbname=shop":                    true,
		"postgres://u:a?b@db.test/%73hop":                           true,
		"postgres://v@db.test/shop":                                 false,
		"postgres://u@db.test:5433/shop":                            false,
		"postgres://u@db.test/crm":                                  false,
		"postgres://u@db.test/shop?sslmode=verify-full":             false,
		"postgres://": false,
	} {
		if got := addressOf(pg.Target{URL: url}); (got == base) != same {
			t.Errorf("%s leads to %q", url, got)
		}
	}
}

func TestAChangefeedsNames(t *testing.T) {
	c := &config{Target: pg.Target{URL: "postgres://u@db.test/shop", Table: pg.Name{Schema: "public", Table: "t"}}}
	if name := c.ownPublication(sharedSlot("shop", addressOf(c.Target))); name != "millrace_shop_f93b2632_tc22fed49" {
		t.Errorf("the slots or publications of running pipelines have changed their names: %s", name)
	}
	long := strings.Repeat("x", 62)
	slots := []string{"s", "s_t", long + "a", long + "b", sharedSlot(long+"a", address{}), sharedSlot(long+"b", address{})}
	for i, owner := range slots {
		for j, slot := range slots {
			if name := c.ownPublication(owner); !slotPattern.MatchString(name) || isPublicationOf(slot, name) != (i == j) {
				t.Errorf("the slot %s is wrong about the publication %s", slot, name)
			}
		}
	}
}
