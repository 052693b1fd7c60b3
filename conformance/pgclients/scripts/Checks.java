import java.sql.Array;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.StringJoiner;

/** Connects the JDBC scripts, and prints their checks. */
final class Checks {
    interface Action {
        void run() throws Exception;
    }

    /** The options are those of a URL, as in "prepareThreshold=1". */
    static Connection connect(String options) throws SQLException {
        var env = System.getenv();
        var url = "jdbc:postgresql://%s:%s/%s?user=%s&%s";
        return DriverManager.getConnection(url.formatted(env.get("PGHOST"), env.get("PGPORT"), env.get("PGDATABASE"), env.get("PGUSER"), options));
    }

    /** Begins a check. What the script prints next belongs to it. */
    static void check(String name, Object... lines) {
        System.out.println("== " + name);
        for (Object line : lines) {
            System.out.println(line);
        }
    }

    /** Prints each value with its class, and closes the rows. */
    static void rows(String name, ResultSet rows) throws SQLException {
        check(name);
        try (rows) {
            while (rows.next()) {
                var line = new StringJoiner(" | ");
                for (int i = 1; i <= rows.getMetaData().getColumnCount(); i++) {
                    line.add(describe(rows.getObject(i)));
                }
                System.out.println(line);
            }
        }
    }

    /** Prints the SQLSTATE of the error that the action must throw. */
    static void refused(String name, Action action) throws Exception {
        try {
            action.run();
            check(name, "no error");
        } catch (SQLException e) {
            check(name, e.getSQLState());
        }
    }

    private static String describe(Object value) throws SQLException {
        if (value instanceof Array array) {
            return array.getBaseTypeName() + Arrays.toString((Object[]) array.getArray());
        }
        if (value instanceof byte[] bytes) {
            return "bytes:" + HexFormat.of().formatHex(bytes);
        }
        return value == null ? "null" : value.getClass().getSimpleName() + ":" + value;
    }
}
