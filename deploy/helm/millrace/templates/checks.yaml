{{- /* Combinations of values that values.schema.json could reject only with an obscure message. */ -}}
{{- $kafka := .Values.kafka -}}
{{- $workers := .Values.workers -}}

{{- if .Values.nodes.enabled -}}
  {{- if or $kafka.brokers $kafka.tls.caSecret $kafka.tls.clientSecret $kafka.sasl.user $kafka.sasl.passwordSecret (not $kafka.tls.enabled) -}}
    {{- fail "kafka describes an existing cluster, but the chart's own nodes are on: set nodes.enabled=false, or remove kafka" -}}
  {{- end -}}
{{- else if not $kafka.brokers -}}
  {{- fail "without nodes the workers need a cluster: set kafka.brokers" -}}
{{- else if not (include "millrace.hasWorkers" .) -}}
  {{- fail "without nodes and pipelines there is nothing to run: set workers.pipelines or workers.pipelinesConfigMap" -}}
{{- else if and (not $kafka.tls.enabled) (or $kafka.tls.caSecret $kafka.tls.clientSecret) -}}
  {{- fail "kafka.tls names a Secret, but is off: set kafka.tls.enabled=true" -}}
{{- else if and (eq $kafka.sasl.mechanism "AWS_MSK_IAM") (or $kafka.sasl.user $kafka.sasl.passwordSecret (not $kafka.tls.enabled)) -}}
  {{- fail "AWS_MSK_IAM uses a role, over TLS: remove kafka.sasl.user and kafka.sasl.passwordSecret, and set kafka.tls.enabled=true" -}}
{{- else if ne (empty $kafka.sasl.user) (empty $kafka.sasl.passwordSecret) -}}
  {{- fail "set both kafka.sasl.user and kafka.sasl.passwordSecret, or neither" -}}
{{- else if and $kafka.sasl.user (eq $kafka.sasl.mechanism "PLAIN") (not $kafka.tls.enabled) -}}
  {{- fail "PLAIN would send the password unencrypted: set kafka.tls.enabled=true, or use SCRAM" -}}
{{- end -}}

{{- $tier := .Values.nodes.tier | default dict -}}
{{- $byKeys := eq ($tier.credentials | default "keys") "keys" -}}
{{- if and $tier.url (not .Values.nodes.enabled) -}}
  {{- fail "nodes.tier is for the chart's own nodes, which are off: remove it" -}}
{{- else if hasPrefix "s3://" ($tier.url | default "") -}}
  {{- if eq $byKeys (empty $tier.keysSecret) -}}
    {{- fail "set either nodes.tier.keysSecret, a Secret with the keys access-key and secret-key, or nodes.tier.credentials=role" -}}
  {{- end -}}
{{- else if or $tier.endpoint $tier.region $tier.keysSecret $tier.caSecret (not $byKeys) -}}
  {{- fail "nodes.tier has settings for S3, but no bucket: set nodes.tier.url to s3://BUCKET/PATH" -}}
{{- else if $tier.url -}}
  {{- $mounted := false -}}
  {{- range .Values.nodes.extraVolumeMounts -}}
    {{- $mounted = or $mounted (hasPrefix (printf "%s/" (clean .mountPath)) (printf "%s/" $tier.url)) -}}
  {{- end -}}
  {{- if not $mounted -}}
    {{- fail "all nodes must share the directory nodes.tier.url: mount a ReadWriteMany volume there with nodes.extraVolumes and nodes.extraVolumeMounts" -}}
  {{- end -}}
{{- end -}}

{{- if and (include "millrace.restoring" .) (not $tier.url) -}}
  {{- fail "nodes.restore needs the backups: set nodes.tier as the lost cluster had it" -}}
{{- end -}}

{{- if and $workers.pipelines $workers.pipelinesConfigMap -}}
  {{- fail "set workers.pipelines or workers.pipelinesConfigMap, not both" -}}
{{- end -}}
{{- $runnable := false -}}
{{- range $file, $text := $workers.pipelines -}}
  {{- if not (kindIs "string" $text) -}}
    {{- fail (printf "workers.pipelines.%s must be the text of a file; with --set-file, escape the dot in its name: 'workers.pipelines.%s\\.yaml=FILE'" $file $file) -}}
  {{- end -}}
  {{- $runnable = or $runnable (regexMatch "\\.ya?ml$" $file) -}}
{{- end -}}
{{- if and $workers.pipelines (not $runnable) -}}
  {{- fail "workers.pipelines has no pipeline: its keys are file names, and a pipeline's ends in .yaml" -}}
{{- end -}}
