{{/* What nodes and workers have in common. Unless noted, a template takes (list $ ROLE VALUES-OF-THE-ROLE). */}}

{{- define "millrace.statefulSet" -}}
{{- $ := first . -}}{{- $role := index . 1 -}}{{- $values := last . -}}
serviceName: {{ include "millrace.name" $ }}-{{ $role }}
replicas: {{ if include "millrace.restoring" $ }}0{{ else }}{{ $values.replicas }}{{ end }}
# No node is ready without a majority, so no pod may wait for another. Updates still go one by one.
podManagementPolicy: Parallel
minReadySeconds: {{ $values.minReadySeconds }}
selector:
  matchLabels: {{- include "millrace.selector" (list $ $role) | nindent 4 }}
volumeClaimTemplates:
  - metadata:
      name: data
    spec: {{- include "millrace.claim" $values.storage | nindent 6 }}
{{- end -}}

{{/* Takes the storage of a role. */}}
{{- define "millrace.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ . | quote }}
{{- end }}
resources:
  requests:
    storage: {{ .size }}
{{- end -}}

{{- define "millrace.podLabels" -}}
{{- merge (include "millrace.selector" (initial .) | fromYaml) (last .).podLabels | toYaml -}}
{{- end -}}

{{- define "millrace.pod" -}}
{{- $ := first . -}}{{- $role := index . 1 -}}{{- $values := last . -}}
automountServiceAccountToken: false
enableServiceLinks: false
# The process gives itself at most two minutes to hand over and stop.
terminationGracePeriodSeconds: 150
securityContext: {{- toYaml $.Values.podSecurityContext | nindent 2 }}
{{- with $.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . | quote }}
  {{- end }}
{{- end }}
{{- range $key := list "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" "serviceAccountName" }}
{{- with get $values $key }}
{{ dict $key . | toYaml }}
{{- end }}
{{- end }}
{{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "millrace.selector" (list $ $role) | fromYaml)) }}
affinity:
  podAntiAffinity:
    {{- if eq $values.antiAffinity "required" }}
    requiredDuringSchedulingIgnoredDuringExecution: {{- list $apart | toYaml | nindent 6 }}
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution: {{- list (dict "weight" 100 "podAffinityTerm" $apart) | toYaml | nindent 6 }}
    {{- end }}
{{- end -}}

{{- define "millrace.container" -}}
{{- $ := first . -}}{{- $values := last . -}}
{{- $own := $values.image | default dict -}}
{{- $tag := $own.tag | default $.Values.image.tag | default $.Chart.AppVersion -}}
image: {{ printf "%s:%s" ($own.repository | default $.Values.image.repository) $tag | quote }}
imagePullPolicy: {{ $.Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- with $values.resources }}
resources: {{- toYaml . | nindent 2 }}
{{- end }}
env:
  - name: POD
    valueFrom:
      fieldRef: {fieldPath: metadata.name}
  # With these, commands in kubectl exec need no connection flags.
  - {name: MILLRACE_CONFIG_DIR, value: /etc/millrace}
  - {name: MILLRACE_PROFILE, value: {{ ternary "admin" "worker" (eq (index . 1) "node") }}}
  {{- with $values.tier }}
  {{- with .endpoint }}
  - {name: AWS_ENDPOINT_URL_S3, value: {{ quote . }}}
  {{- end }}
  {{- with .region }}
  - {name: AWS_REGION, value: {{ quote . }}}
  {{- end }}
  {{- with .keysSecret }}
  - {name: AWS_ACCESS_KEY_ID, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: access-key}}}
  - {name: AWS_SECRET_ACCESS_KEY, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: secret-key}}}
  {{- end }}
  {{- if .caSecret }}
  - {name: SSL_CERT_FILE, value: /run/secrets/millrace/tier-ca.crt}
  {{- end }}
  {{- end }}
  {{- with $values.env }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with $values.envFrom }}
envFrom: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/*
Takes nothing. Only readiness depends on other processes: restarting a node that waits for a majority, or
that reads its log after a crash, would keep it from ever getting there.
*/}}
{{- define "millrace.probes" -}}
startupProbe:
  httpGet: {path: /livez, port: admin, scheme: HTTPS}
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 150
livenessProbe:
  httpGet: {path: /livez, port: admin, scheme: HTTPS}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: {path: /readyz, port: admin, scheme: HTTPS}
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 3
{{- end -}}

{{/* A source of a projected volume, for (list SECRET KEY...). Each container gets only the keys that it needs. */}}
{{- define "millrace.keys" -}}
- secret:
    name: {{ first . | quote }}
    items:
      {{- range rest . }}
      - {key: {{ . }}, path: {{ . }}}
      {{- end }}
{{- end -}}

{{/* The headless Service and the disruption budget, for (list $ ROLE PORTS). */}}
{{- define "millrace.companions" -}}
{{- $ := first . -}}{{- $role := index . 1 -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "millrace.name" $ }}-{{ $role }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "millrace.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $role }}
spec:
  clusterIP: None
  # Pods must find each other to become ready, and clients must reach a node that is handing over.
  publishNotReadyAddresses: true
  selector: {{- include "millrace.selector" (list $ $role) | nindent 4 }}
  ports:
    {{- range $name, $port := last . }}
    - {name: {{ $name }}, port: {{ $port }}}
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "millrace.name" $ }}-{{ $role }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "millrace.labels" $ | nindent 4 }}
spec:
  maxUnavailable: 1
  {{- if eq $role "worker" }}
  # Workers that cannot start must not block a drain. An unready node may still be a voter or hold the only copy.
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels: {{- include "millrace.selector" (list $ $role) | nindent 6 }}
{{- end -}}
