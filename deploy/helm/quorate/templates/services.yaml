apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-peers
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # The servers must resolve each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {{- include "quorate.labels" . | nindent 4 }}
  ports:
    - {name: raft, port: 8481}
    - {name: join, port: 8482}
    - {name: https, port: 8443}
{{- range $i, $server := .Values.servers }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-{{ $i }}
  labels: {{- include "quorate.labels" $ | nindent 4 }}
  annotations: {{ toJson ($server.annotations | default dict) }}
spec:
  type: LoadBalancer
  # Preserves the source address, which selects a member's pre-shared key.
  externalTrafficPolicy: Local
  # Members fail over on their own, and the metrics of a server that is not ready must stay reachable.
  publishNotReadyAddresses: true
  {{- with $server.loadBalancerIP }}
  loadBalancerIP: {{ quote . }}
  {{- end }}
  loadBalancerSourceRanges: {{ toJson $.Values.loadBalancerSourceRanges }}
  selector:
    statefulset.kubernetes.io/pod-name: {{ $.Release.Name }}-{{ $i }}
  ports:
    - {name: gdoi, port: 848, protocol: UDP}
    - {name: join, port: 8482}
    - {name: https, port: 8443}
{{- end }}
