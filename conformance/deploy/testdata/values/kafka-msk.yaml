# want: "aws-role": "true"
# want: serviceAccountName: etl
# not: password-file
nodes: {enabled: false}
workers:
  pipelines: {a.yaml: "pipeline: a"}
  serviceAccountName: etl
kafka:
  brokers: [b-1.example:9098]
  sasl: {mechanism: AWS_MSK_IAM}
