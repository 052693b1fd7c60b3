# want: "tls": "true"
# not: tls-ca
nodes: {enabled: false}
workers:
  pipelines: {a.yaml: "pipeline: a"}
kafka:
  brokers: [kafka.example:9093]
  sasl: {user: etl, mechanism: PLAIN, passwordSecret: etl}
