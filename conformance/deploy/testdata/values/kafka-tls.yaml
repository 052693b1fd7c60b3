# want: "tls-key": "/run/secrets/millrace/tls.key"
# want: "sasl-mechanism": "PLAIN"
# not: component: node
# not: initContainers
nodes: {enabled: false}
workers:
  pipelines:
    a.yaml: "pipeline: a # {{ not a template }}"
    a.avsc: "{}"
kafka:
  brokers: [kafka-0.example:9093, kafka-1.example:9093]
  tls: {caSecret: ca, clientSecret: client}
  sasl: {user: etl, mechanism: PLAIN, passwordSecret: etl}
