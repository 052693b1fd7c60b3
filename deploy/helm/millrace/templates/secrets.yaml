{{- /*
Each Secret is generated once, and later read back from the cluster. It outlasts the release, as the volumes
do: the nodes' data holds the first admin-password.
*/ -}}
{{- define "millrace.generated" -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ last . }}
  namespace: {{ (first .).Release.Namespace | quote }}
  labels: {{- include "millrace.labels" (first .) | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
{{- end -}}

{{- if not .Values.authSecret }}
{{- $name := include "millrace.authSecret" . }}
{{- $kept := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
---
{{ include "millrace.generated" (list . $name) }}
data:
  {{- range list "node-secret" "admin-password" "workers-password" "console-token" }}
  {{ . }}: {{ get $kept . | default (randAlphaNum 40 | b64enc) | quote }}
  {{- end }}
{{- end }}

{{- /* Workers get a certificate of their own, so that no pipeline can pose as a node. The keys of the CAs are discarded. */ -}}
{{- range $role, $wanted := dict "node" .Values.nodes.enabled "worker" (include "millrace.hasWorkers" .) }}
{{- if and $wanted (not (get $.Values (printf "%ss" $role)).tlsSecret) }}
{{- $name := include "millrace.tlsSecret" (list $ $role) }}
{{- $data := (lookup "v1" "Secret" $.Release.Namespace $name).data }}
{{- if not $data }}
  {{- $hosts := list (printf "*.%s" (include "millrace.domain" (list $ $role))) "localhost" }}
  {{- if eq $role "node" }}
    {{- $service := include "millrace.name" $ }}
    {{- $qualified := printf "%s.%s" $service $.Release.Namespace }}
    {{- $hosts = concat $hosts (list $service $qualified (printf "%s.svc" $qualified) (printf "%s.svc.%s" $qualified $.Values.clusterDomain)) }}
  {{- end }}
  {{- $ca := genCAWithKey (printf "%s CA" $name) 3650 (genPrivateKey "ecdsa") }}
  {{- $cert := genSignedCertWithKey $name (list "127.0.0.1") $hosts 3650 $ca (genPrivateKey "ecdsa") }}
  {{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $cert.Cert) "tls.key" (b64enc $cert.Key) }}
{{- end }}
---
{{ include "millrace.generated" (list $ $name) }}
type: kubernetes.io/tls
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
