import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.StringJoiner;

/** JDBC's DatabaseMetaData. */
final class jdbc_catalog {
    public static void main(String[] args) throws Exception {
        try (var conn = Checks.connect("")) {
            var meta = conn.getMetaData();
            Checks.check("the schema", conn.getSchema());
            print("schemas", meta.getSchemas(), "TABLE_SCHEM", "TABLE_CATALOG");
            print("tables", meta.getTables(null, null, "%", new String[] {"TABLE", "VIEW"}), "TABLE_SCHEM", "TABLE_NAME", "TABLE_TYPE", "REMARKS");
            print("tables by a pattern", meta.getTables("shop", "shop", "t%", null), "TABLE_NAME");
            print("columns", meta.getColumns(null, "shop", "%", "%"),
                "TABLE_NAME", "ORDINAL_POSITION", "COLUMN_NAME", "DATA_TYPE", "TYPE_NAME", "COLUMN_SIZE", "DECIMAL_DIGITS", "COLUMN_DEF");
            print("a column", meta.getColumns(null, null, "things", "price"), "COLUMN_NAME", "IS_NULLABLE");
            print("primary keys", meta.getPrimaryKeys(null, "shop", "totals"), "COLUMN_NAME", "KEY_SEQ");
        }
    }

    static void print(String name, ResultSet rows, String... columns) throws SQLException {
        Checks.check(name);
        try (rows) {
            while (rows.next()) {
                var line = new StringJoiner(" | ");
                for (String column : columns) {
                    line.add(rows.getString(column));
                }
                System.out.println(line);
            }
        }
    }
}
