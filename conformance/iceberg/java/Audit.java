import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeSet;
import org.apache.iceberg.Accessor;
import org.apache.iceberg.DataFile;
import org.apache.iceberg.ManifestFile;
import org.apache.iceberg.ManifestFiles;
import org.apache.iceberg.PartitionKey;
import org.apache.iceberg.PartitionSpec;
import org.apache.iceberg.Schema;
import org.apache.iceberg.Snapshot;
import org.apache.iceberg.StructLike;
import org.apache.iceberg.Table;
import org.apache.iceberg.data.InternalRecordWrapper;
import org.apache.iceberg.data.Record;
import org.apache.iceberg.data.parquet.GenericParquetReaders;
import org.apache.iceberg.expressions.Expression;
import org.apache.iceberg.expressions.Expressions;
import org.apache.iceberg.expressions.InclusiveMetricsEvaluator;
import org.apache.iceberg.expressions.ManifestEvaluator;
import org.apache.iceberg.io.CloseableIterable;
import org.apache.iceberg.parquet.Parquet;
import org.apache.iceberg.types.Comparators;
import org.apache.iceberg.util.NaNUtil;

/**
 * Compares the metadata of every snapshot with its rows. A few filters would miss a wrong bound, so
 * it asks Iceberg's planner about each value of each file.
 */
final class Audit {
  private final Table table;
  private final Schema schema;
  private final Set<String> files = new TreeSet<>();
  private final Map<String, Long> sequenceNumbers = new HashMap<>();

  private Audit(Table table) {
    this.table = table;
    this.schema = table.schema();
  }

  /** Returns the locations of all files that a table uses, or throws at the first fault. */
  static Set<String> of(Table table) throws IOException {
    Audit audit = new Audit(table);
    for (Snapshot snapshot : table.snapshots()) {
      audit.check(snapshot);
    }
    return audit.files;
  }

  static void same(String what, Object stated, Object actual) {
    require(Objects.equals(stated, actual), "%s is given as %s, but is %s", what, stated, actual);
  }

  private static void require(boolean holds, String format, Object... args) {
    if (!holds) {
      throw new IllegalStateException(format.formatted(args));
    }
  }

  private void check(Snapshot snapshot) throws IOException {
    files.add(snapshot.manifestListLocation());
    long rows = 0;
    for (ManifestFile manifest : snapshot.dataManifests(table.io())) {
      rows += manifest.addedRowsCount() + manifest.existingRowsCount();
      if (files.add(manifest.path())) {
        check(manifest);
      }
    }
    same("total-records of snapshot " + snapshot.snapshotId(), snapshot.summary().get("total-records"), Long.toString(rows));
  }

  private void check(ManifestFile manifest) throws IOException {
    long rows = 0;
    int count = 0;
    try (CloseableIterable<DataFile> live = ManifestFiles.read(manifest, table.io(), table.specs())) {
      for (DataFile file : live) {
        files.add(file.location());
        rows += file.recordCount();
        count++;
        Long number = file.dataSequenceNumber();
        same("the sequence number of " + file.location(), number, sequenceNumbers.computeIfAbsent(file.location(), first -> number));
        require(manifest.minSequenceNumber() <= number && number <= manifest.sequenceNumber(), "%s has the sequence number %d", manifest, number);
        check(manifest, file);
      }
    }
    same("the number of rows in " + manifest.path(), manifest.addedRowsCount() + manifest.existingRowsCount(), rows);
    same("the number of files in " + manifest.path(), manifest.addedFilesCount() + manifest.existingFilesCount(), count);
  }

  private void check(ManifestFile manifest, DataFile file) throws IOException {
    List<StructLike> rows = read(file);
    same("the number of rows in " + file.location(), file.recordCount(), (long) rows.size());
    PartitionSpec spec = table.specs().get(file.specId());
    PartitionKey key = new PartitionKey(spec, schema);
    for (StructLike row : rows) {
      key.partition(row);
      require(Comparators.forType(spec.partitionType()).compare(key, file.partition()) == 0, "a row of %s is in %s", key, file.partition());
    }
    schema.idToName().forEach((id, column) -> {
      Accessor<StructLike> accessor = schema.accessorForField(id);
      if (accessor == null || !accessor.type().isPrimitiveType()) {
        return;
      }
      if (file.nullValueCounts().containsKey(id)) {
        same("the number of nulls in " + column, file.nullValueCounts().get(id), rows.stream().map(accessor::get).filter(Objects::isNull).count());
      }
      rows.stream().map(accessor::get).distinct().map(value -> is(column, value)).forEach(filter -> {
        require(ManifestEvaluator.forRowFilter(filter, spec, true).eval(manifest), "%s skips %s", filter, manifest);
        require(new InclusiveMetricsEvaluator(schema, filter).eval(file), "%s skips %s", filter, file.location());
      });
    });
  }

  private static Expression is(String column, Object value) {
    if (value == null) {
      return Expressions.isNull(column);
    }
    return NaNUtil.isNaN(value) ? Expressions.isNaN(column) : Expressions.equal(column, value);
  }

  private List<StructLike> read(DataFile file) throws IOException {
    List<StructLike> all = new ArrayList<>();
    try (CloseableIterable<Record> rows = Parquet.read(table.io().newInputFile(file)).project(schema)
        .createReaderFunc(type -> GenericParquetReaders.buildReader(schema, type)).build()) {
      rows.forEach(row -> all.add(new InternalRecordWrapper(schema.asStruct()).wrap(row)));
    }
    return all;
  }
}
