{{- $server := .Values.server }}
{{- $config := dict "server" true "bootstrap_expect" $server.replicas "data_dir" "/consul/data" }}
{{- $config = merge $config (dict "client_addr" "0.0.0.0" "disable_update_check" true) }}
{{- $config = merge $config (dict "retry_join" (list "consul-server") "retry_interval" "2s") }}
{{- if $server.leaves }}
{{- $autopilot := dict "min_quorum" (div $server.replicas 2 | add1) }}
{{- $config = merge $config (dict "leave_on_terminate" true "autopilot" $autopilot) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata: {name: consul-server}
data:
  server.json: {{ toJson $config | quote }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: consul-extra}
data:
  extra-from-values.json: {{ quote $server.extraConfig }}
