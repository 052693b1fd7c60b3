import java.io.IOException;
import org.apache.iceberg.Table;
import org.apache.iceberg.data.IcebergGenerics;
import org.apache.iceberg.data.Record;
import org.apache.iceberg.data.parquet.GenericParquetWriter;
import org.apache.iceberg.expressions.ExpressionParser;
import org.apache.iceberg.inmemory.InMemoryOutputFile;
import org.apache.iceberg.io.CloseableIterable;
import org.apache.iceberg.io.FileAppender;
import org.apache.iceberg.parquet.Parquet;

/** Reads a table as a Java program would. */
final class Scan {
  /** Returns the rows that pass a filter, given in the REST protocol's JSON, as one Parquet file, or no bytes for no rows. */
  static byte[] toParquet(Table table, String filter) throws IOException {
    InMemoryOutputFile file = new InMemoryOutputFile();
    boolean empty = true;
    try (CloseableIterable<Record> rows = IcebergGenerics.read(table).where(ExpressionParser.fromJson(filter)).build();
        FileAppender<Record> out = Parquet.write(file).schema(table.schema()).createWriterFunc(GenericParquetWriter::create)
            .set("write.parquet.compression-codec", "uncompressed").build()) {
      for (Record row : rows) {
        out.add(row);
        empty = false;
      }
    }
    return empty ? new byte[0] : file.toByteArray();
  }
}
