# Everything that can be set beside the chart's nodes. Nothing is generated, as tools that only render need.
# not: kind: Secret
# not: --allow=User:workers
# not: runAsUser
# not: component: mine
# want: --config=message.max.bytes=10485760
# want: .svc.k8s.example:9190
# want: "registry.example/millrace:1.2.3"
image: {repository: registry.example/millrace, tag: 1.2.3, pullPolicy: Always, pullSecrets: [pull]}
clusterDomain: k8s.example
authSecret: auth
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
nodes:
  <<: &pod
    tlsSecret: tls
    extraArgs: [--log-format=json]
    storage: {size: 1.5Ti, className: fast}
    resources: {limits: {memory: 4Gi}}
    nodeSelector: {disk: ssd}
    tolerations: [{key: dedicated, operator: Exists}]
    topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {team: data}}}
    priorityClassName: high
    podAnnotations: {prometheus.io/scrape: "true"}
    podLabels: {team: data, app.kubernetes.io/component: mine}
    env: [{name: TZ, value: UTC}]
    envFrom: [{secretRef: {name: passwords}}]
    extraVolumes: [{name: cas, configMap: {name: cas}}]
    extraVolumeMounts: [{name: cas, mountPath: /etc/ssl/certs}]
  replicas: 5
  antiAffinity: preferred
  config: {message.max.bytes: 10485760, auto.create.topics.enable: false, log.cleanup.policy: delete}
workers:
  <<: *pod
  pipelinesConfigMap: pipelines
  grantAll: false
  antiAffinity: required
