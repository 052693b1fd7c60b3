pipeline: ${COPY:copy}
sources:
  in: {topic: in, format: json, schema: {id: int64, key: int64}}
sinks:
  out: {from: in, topic: "${COPY:copy}-out", format: json}
