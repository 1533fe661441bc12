data_dir = "/opt/nomad"
bind_addr = <<EOF
{{- with $found := GetAllInterfaces | include "flags" "up" | include "network" "10.0.0.0/8" -}}
  {{ $found | sort "size,address" | attr "address" }}
{{- end -}}
EOF
server {
  enabled = true
  bootstrap_expect = 3
}
