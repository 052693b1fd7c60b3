# not: tls-ca
# not: password-file
nodes: {enabled: false}
workers: {pipelinesConfigMap: pipelines, replicas: 0}
kafka: {brokers: [kafka:9092], tls: {enabled: false}}
