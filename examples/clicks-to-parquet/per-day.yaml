# Reads the files that pipeline.yaml has written. `day` comes from the folders' names.
pipeline: per-day

sources:
  clicks:
    file: lake/**.parquet
    format: parquet
    schema: {day: string, price: decimal(2)}

operators:
  days:
    from: clicks
    aggregate:
      by: [day]
      compute: {clicks: count(), revenue: sum(price)}

sinks:
  table: {from: days, stdout: {}}
