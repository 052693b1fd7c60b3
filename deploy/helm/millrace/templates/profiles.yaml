{{- /* Connection flags, as millrace profile stores them. They hold only the paths of secrets. */ -}}
{{- define "millrace.ownCluster" -}}
{{- $user := last . -}}
{{- dict "brokers" (include "millrace.seeds" (list (first .) 9093)) "tls-ca" "/run/secrets/millrace/ca.crt" "user" $user "password-file" (printf "/run/secrets/millrace/%s-password" $user) | toPrettyJson -}}
{{- end -}}

{{- define "millrace.workerProfile" -}}
{{- if .Values.nodes.enabled -}}
  {{- include "millrace.ownCluster" (list . "workers") -}}
{{- else -}}
  {{- $kafka := .Values.kafka -}}
  {{- $flags := dict "brokers" (join "," $kafka.brokers) -}}
  {{- if $kafka.tls.caSecret -}}
    {{- $flags = merge $flags (dict "tls-ca" "/run/secrets/millrace/ca.crt") -}}
  {{- else if $kafka.tls.enabled -}}
    {{- $flags = merge $flags (dict "tls" "true") -}}
  {{- end -}}
  {{- if $kafka.tls.clientSecret -}}
    {{- $flags = merge $flags (dict "tls-cert" "/run/secrets/millrace/tls.crt" "tls-key" "/run/secrets/millrace/tls.key") -}}
  {{- end -}}
  {{- if eq $kafka.sasl.mechanism "AWS_MSK_IAM" -}}
    {{- $flags = merge $flags (dict "sasl-mechanism" "AWS_MSK_IAM" "aws-role" "true") -}}
  {{- else if $kafka.sasl.user -}}
    {{- $flags = merge $flags (dict "user" $kafka.sasl.user "sasl-mechanism" $kafka.sasl.mechanism "password-file" "/run/secrets/millrace/password") -}}
  {{- end -}}
  {{- toPrettyJson $flags -}}
{{- end -}}
{{- end -}}

apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "millrace.name" . }}-profiles
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "millrace.labels" . | nindent 4 }}
data:
  {{- if .Values.nodes.enabled }}
  admin.json: | {{- include "millrace.ownCluster" (list . "admin") | nindent 4 }}
  {{- end }}
  worker.json: | {{- include "millrace.workerProfile" . | nindent 4 }}
