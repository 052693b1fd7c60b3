import java.math.BigDecimal;
import java.sql.Connection;
import java.sql.Date;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.sql.Timestamp;
import java.sql.Types;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.OffsetDateTime;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import org.postgresql.PGConnection;

/** JDBC: typed parameters, text and then mixed formats, fetch sizes and savepoints. */
final class jdbc_session {
    static final String ENDLESS = "SELECT count(*) FROM sales a, sales b, sales c, sales d WHERE a.id + b.id + c.id + d.id = 0";

    /** The driver names a statement at its fifth execution, and asks for binary values from the sixth. */
    static final int UNTIL_BINARY = 7;

    public static void main(String[] args) throws Exception {
        try (var conn = Checks.connect("ApplicationName=script")) {
            Checks.check("the start", conn.getMetaData().getDatabaseMajorVersion(), conn.getTransactionIsolation(), conn.isValid(0));
            Checks.rows("the zone of the client", conn.createStatement().executeQuery("SHOW TimeZone"));
            values(conn);
            parameters(conn);
            transactions(conn);
            limits(conn);
        }
        try (var conn = Checks.connect("preferQueryMode=simple")) {
            Checks.rows("parameters that the client quotes", prepare(conn, "SELECT id FROM things WHERE name = ? OR id = ? OR price = ? ORDER BY id", "' OR ''='", 3, new BigDecimal("12.3")).executeQuery());
        }
    }

    static void values(Connection conn) throws SQLException {
        var all = conn.prepareStatement("SELECT id, name, ok, n, ratio, price, raw, day, at, tags, sizes FROM things ORDER BY id");
        for (int i = 1; i <= UNTIL_BINARY; i++) {
            Checks.rows("values " + i, all.executeQuery());
        }
        var row = conn.createStatement().executeQuery("SELECT at, day, doc, at - timestamptz '2026-01-01 00:00Z' FROM things WHERE id = 1");
        row.next();
        Checks.check("java.time, JSON and an interval", row.getObject(1, OffsetDateTime.class), row.getObject(2, LocalDate.class), row.getString(3), row.getString(4));
        Checks.rows("types that the driver looks up", conn.createStatement().executeQuery("SELECT doc, at - timestamptz '2026-01-01 00:00Z' FROM things ORDER BY id"));
        Checks.check("columns");
        var columns = conn.prepareStatement("SELECT id, name, ok, ratio, price, raw, day, at, tags, sizes FROM things").getMetaData();
        for (int i = 1; i <= columns.getColumnCount(); i++) {
            System.out.println(List.of(columns.getColumnLabel(i), columns.getColumnType(i), columns.getColumnTypeName(i), columns.getPrecision(i), columns.getScale(i)));
        }
    }

    static void parameters(Connection conn) throws SQLException {
        Object[][] cases = {
            {"id = ?", (short) 1}, {"id = ?", 4}, {"n = ?", Long.MIN_VALUE}, {"name = ?", "plain"}, {"ok = ?", true}, {"ratio = ?", 0.1},
            {"ratio = ?", 1.5f}, {"price = ?", new BigDecimal("12.30")}, {"price > ?", 12}, {"raw = ?", new byte[] {0, -1, 16}},
            {"day = ?", Date.valueOf("2026-01-31")}, {"day = ?", LocalDate.of(2000, 1, 1)},
            {"at = ?", Timestamp.valueOf("2026-01-31 10:00:00")}, {"at = ?", LocalDateTime.of(2026, 1, 31, 10, 0)},
            {"at = ?", OffsetDateTime.parse("2026-07-01T14:34:56.789+02:00")}, {"n = ?", null},
            {"id = ANY(?)", new long[] {1, 3}}, {"id = ANY(?)", new int[] {2}}, {"name = ANY(?)", new String[] {"plain", "a\"b", null}},
            {"name = ?", "'; DROP TABLE things; -- $1"}, {"name = ?", "' OR ''='"}, {"name = ?", "\\' OR true --"},
        };
        Checks.check("parameters");
        for (Object[] c : cases) {
            var statement = prepare(conn, "SELECT id FROM things WHERE " + c[0] + " ORDER BY id", c[1]);
            var answers = new ArrayList<List<Long>>();
            for (int i = 0; i < UNTIL_BINARY; i++) {
                answers.add(ids(statement));
            }
            System.out.println(c[0] + " " + answers);
        }
        var typed = prepare(conn, "SELECT id FROM sales WHERE ? IS NULL AND amount > ? ORDER BY id LIMIT ?", null, null, 2);
        typed.setNull(1, Types.VARCHAR);
        typed.setObject(2, "100.5", Types.OTHER);
        Checks.check("a typed null, untyped text and a limit", ids(typed));
        var inferred = conn.prepareStatement("SELECT id FROM sales WHERE city = ? AND at > ?").getParameterMetaData();
        Checks.check("inferred types", inferred.getParameterTypeName(1), inferred.getParameterTypeName(2));
    }

    static void transactions(Connection conn) throws Exception {
        conn.setAutoCommit(false);
        conn.setReadOnly(true);
        var paged = conn.prepareStatement("SELECT id FROM sales ORDER BY id");
        paged.setFetchSize(100);
        Checks.check("a fetch size", ids(paged).stream().mapToLong(id -> id).summaryStatistics());
        paged.setMaxRows(3);
        Checks.check("a limit on rows", ids(paged));
        var savepoint = conn.setSavepoint();
        Checks.refused("a write", () -> prepare(conn, "DELETE FROM things WHERE id = ?", 1).executeUpdate());
        Checks.refused("a failed transaction", () -> ids(paged));
        conn.rollback(savepoint);
        conn.releaseSavepoint(savepoint);
        Checks.check("after the savepoint", ids(paged));
        conn.commit();
        conn.setAutoCommit(true);
        conn.setTransactionIsolation(Connection.TRANSACTION_READ_COMMITTED);
        Checks.refused("an unknown statement", () -> conn.createStatement().execute("FROBNICATE"));
        Checks.check("an empty statement", conn.createStatement().execute(""));
        conn.setSchema("elsewhere");
        Checks.refused("another schema", () -> ids(paged));
        conn.setSchema("shop");
        Checks.check("the schema again", ids(paged));
    }

    static void limits(Connection conn) throws Exception {
        conn.setAutoCommit(false);
        conn.createStatement().execute("SET LOCAL statement_timeout = 300");
        Checks.refused("a timeout", () -> conn.createStatement().executeQuery(ENDLESS));
        conn.rollback();
        conn.setAutoCommit(true);

        // A request that arrives before its statement has no effect, so there are more.
        var canceller = Executors.newSingleThreadScheduledExecutor();
        var driver = conn.unwrap(PGConnection.class);
        canceller.scheduleWithFixedDelay(() -> cancel(driver), 200, 200, TimeUnit.MILLISECONDS);
        Checks.refused("a cancellation", () -> conn.createStatement().executeQuery(ENDLESS));
        canceller.shutdown();
        canceller.awaitTermination(1, TimeUnit.HOURS);
        Checks.rows("the end", conn.createStatement().executeQuery("SELECT count(*) FROM totals"));
    }

    static void cancel(PGConnection driver) {
        try {
            driver.cancelQuery();
        } catch (SQLException e) {
            System.out.println(e);
        }
    }

    static PreparedStatement prepare(Connection conn, String sql, Object... values) throws SQLException {
        var statement = conn.prepareStatement(sql);
        for (int i = 0; i < values.length; i++) {
            statement.setObject(i + 1, values[i]);
        }
        return statement;
    }

    static List<Long> ids(PreparedStatement statement) throws SQLException {
        var ids = new ArrayList<Long>();
        try (var rows = statement.executeQuery()) {
            while (rows.next()) {
                ids.add(rows.getLong(1));
            }
        }
        return ids;
    }
}
