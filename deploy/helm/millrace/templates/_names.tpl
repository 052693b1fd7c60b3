{{/* The prefix of every name. It leaves room for the suffixes that a StatefulSet adds, within 63 characters. */}}
{{- define "millrace.name" -}}
{{- $name := ternary .Release.Name (printf "%s-millrace" .Release.Name) (contains "millrace" .Release.Name) -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,44}$" $name) -}}
{{- fail (printf "%s cannot name Services and pods: choose a release name of at most 36 characters that begins with a letter and has no dot" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* The next three take (list $ ROLE), where ROLE is node or worker. */}}
{{- define "millrace.domain" -}}
{{- $ := first . -}}
{{ include "millrace.name" $ }}-{{ last . }}.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}
{{- end -}}

{{- define "millrace.selector" -}}
app.kubernetes.io/name: millrace
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{- define "millrace.tlsSecret" -}}
{{- $ := first . -}}
{{- (get $.Values (printf "%ss" (last .))).tlsSecret | default (printf "%s-%s-tls" (include "millrace.name" $) (last .)) -}}
{{- end -}}

{{- define "millrace.authSecret" -}}
{{- .Values.authSecret | default (printf "%s-auth" (include "millrace.name" .)) -}}
{{- end -}}

{{- define "millrace.labels" -}}
app.kubernetes.io/name: millrace
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* The addresses of the first three nodes, for (list $ PORT). Further nodes do not change them, so scaling restarts nothing. */}}
{{- define "millrace.seeds" -}}
{{- $ := first . -}}
{{- $port := last . -}}
{{- range $i := until 3 -}}
{{ if $i }},{{ end }}{{ include "millrace.name" $ }}-node-{{ $i }}.{{ include "millrace.domain" (list $ "node") }}:{{ $port }}
{{- end -}}
{{- end -}}

{{/* Not empty if the release has workers. */}}
{{- define "millrace.hasWorkers" -}}
{{- if or .Values.workers.pipelines .Values.workers.pipelinesConfigMap }}true{{ end -}}
{{- end -}}

{{/* Not empty while the release restores a backup, and so runs no node or worker. */}}
{{- define "millrace.restoring" -}}
{{- if (.Values.nodes.restore | default dict).enabled }}true{{ end -}}
{{- end -}}
