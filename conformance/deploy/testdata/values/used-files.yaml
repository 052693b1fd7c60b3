# want: "path":"lib/usage.yaml"
# not: lib/usage.yaml:
workers:
  pipelines:
    acme.yaml: "{$use: lib/usage.yaml, $with: {TENANT: acme}}"
    lib/usage.yaml: "pipeline: usage-${TENANT}"
