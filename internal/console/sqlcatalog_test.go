package console_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/console/internal/consoletest"
)

func TestCatalogHasTheRightsOfItsLogin(t *testing.T) {
	const tables = "SELECT string_agg(schemaname || '.' || tablename, ' ' ORDER BY tablename) FROM pg_tables"
	const none = "[[]] <nil>"
	f, _ := startQueries(t, consoletest.Options{Authorize: true})
	f.Run(sums)
	logIn := f.serveSQL()
	admin := logIn("token", consoletest.Token)
	f.Until("the total is there", func() bool { return admin.ask("SELECT n FROM total") == ten })
	f.equal("[[sums.stream sums.table]] <nil>", admin.ask(tables))
	f.equal("[[sums.table]] <nil>", logIn("token", consoletest.ReadToken).ask(tables))
	f.equal("42704 42P01", admin.ask("SELECT current_setting('none')"), admin.ask("SELECT 1 FROM pg_catalog.pg_none, total"))

	f.As("anna")
	anna := logIn("anna", consoletest.Password)
	f.allowAnna(read, topic, "total")
	f.equal(none, anna.ask(tables))
	f.allowAnna(read, topic, "sums.pipeline-status")
	f.equal("[[sums.table]] <nil>", anna.ask(tables))
	f.SetACL(kmsg.ACLPermissionTypeDeny, "anna", read, topic, "total")
	f.equal(none, anna.ask(tables))
}
