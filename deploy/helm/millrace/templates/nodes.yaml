{{- if .Values.nodes.enabled -}}
{{- $name := include "millrace.name" . -}}
{{- $values := .Values.nodes -}}
{{- $tier := $values.tier | default dict -}}
{{- $role := list . "node" $values -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-node
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "millrace.labels" . | nindent 4 }}
spec:
  {{- include "millrace.statefulSet" $role | nindent 2 }}
  template:
    metadata:
      labels: {{- include "millrace.podLabels" $role | nindent 8 }}
      {{- with $values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "millrace.pod" $role | nindent 6 }}
      containers:
        - name: node
          args:
            - server
            - --verbose
            - --data=/data
            - --seeds={{ include "millrace.seeds" (list . 9190) }}
            - --node-secret-file=/run/secrets/millrace/node-secret
            - --node-listen=0.0.0.0:9190
            - --node-advertise=$(POD).{{ include "millrace.domain" (list . "node") }}:9190
            - --listen=sasl_ssl://0.0.0.0:9093
            - --tls-cert=/run/secrets/millrace/tls.crt
            - --tls-key=/run/secrets/millrace/tls.key
            - --authorize
            - --first-user=admin
            - --first-user-password-file=/run/secrets/millrace/admin-password
            - --registry-listen=0.0.0.0:8081
            - --admin-listen=0.0.0.0:9644
            - --admin-insecure # metrics and health need no login; the console does
            - --admin-tls-cert=/run/secrets/millrace/tls.crt
            - --admin-tls-key=/run/secrets/millrace/tls.key
            {{- with $tier.url }}
            - {{ printf "--tier=%s" . | quote }}
            {{- end }}
            {{- if ne ($tier.credentials | default "keys") "keys" }}
            - --tier-credentials={{ $tier.credentials }}
            {{- end }}
            {{- range $key, $value := $values.config }}
            {{- /* toJson keeps a large number from becoming 1e+06. */}}
            - {{ printf "--config=%s=%s" $key (ternary (toString $value) (toJson $value) (kindIs "string" $value)) | quote }}
            {{- end }}
            {{- range $values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          ports:
            - {name: kafka, containerPort: 9093}
            - {name: node, containerPort: 9190}
            - {name: registry, containerPort: 8081}
            - {name: admin, containerPort: 9644}
          {{- include "millrace.container" $role | nindent 10 }}
          {{- include "millrace.probes" . | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            - {name: profiles, mountPath: /etc/millrace/profiles, readOnly: true}
            - {name: secrets, mountPath: /run/secrets/millrace, readOnly: true}
            {{- with $values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: profiles, configMap: {name: {{ $name }}-profiles}}
        - name: secrets
          projected:
            defaultMode: 288 # 0440: the files belong to root and fsGroup
            sources:
              {{- include "millrace.keys" (list (include "millrace.authSecret" .) "node-secret" "admin-password") | nindent 14 }}
              {{- include "millrace.keys" (list (include "millrace.tlsSecret" (list . "node")) "tls.crt" "tls.key" "ca.crt") | nindent 14 }}
              {{- with $tier.caSecret }}
              - secret: {name: {{ quote . }}, items: [{key: ca.crt, path: tier-ca.crt}]}
              {{- end }}
        {{- with $values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
---
# The address for clients to start with. It leads only to ready nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "millrace.labels" . | nindent 4 }}
spec:
  selector: {{- include "millrace.selector" (list . "node") | nindent 4 }}
  ports:
    - {name: kafka, port: 9093}
    - {name: registry, port: 8081}
---
{{ include "millrace.companions" (list . "node" (dict "kafka" 9093 "node" 9190 "admin" 9644)) }}
{{- end }}
