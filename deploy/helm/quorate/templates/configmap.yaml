# Pods of a StatefulSet share their environment, so the setting that differs between them is in a file.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
data:
  {{- range $i, $server := .Values.servers }}
  {{ $.Release.Name }}-{{ $i }}.conf: |
    node = { advertise = "{{ $server.advertise }}"; };
  {{- end }}
