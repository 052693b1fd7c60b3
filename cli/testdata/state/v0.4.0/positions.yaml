# A position of each kind. The topic is there for the rewind points.
pipeline: positions
options: {state_partitions: 1}
sources:
  within: {file: {path: within/app.log, follow: true}, format: json, schema: {id: int64}}
  rotated: {file: {path: rotated/app.log, follow: true}, format: json, schema: {id: int64}}
  unread: {file: {path: unread/app.log, follow: true}, format: json, schema: {id: int64}}
  inbox: {file: {path: "inbox/*.jsonl", follow: true}, schema: {id: int64}}
  parquet: {file: {path: "parquet/*.parquet", follow: true}, schema: {id: int64}}
  objects:
    s3: {url: "s3://lake/*.jsonl", follow: true, every: 100ms, endpoint: "STORE", region: us-east-1, access_key: testkey, secret_key: testsecret}
    schema: {id: int64}
  marks: {topic: marks, schema: {id: int64}}
sinks:
  within: {from: within, topic: within}
  rotated: {from: rotated, topic: rotated}
  unread: {from: unread, topic: unread}
  inbox: {from: inbox, topic: inbox}
  parquet: {from: parquet, topic: parquet}
  objects: {from: objects, topic: objects}
  marks: {from: marks, topic: marked}
