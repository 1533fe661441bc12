# swimnomad run kill-one --program examples/heartbeat/program.yaml --allow-commands
# swimnomad run kill-one --on hosts --program examples/heartbeat/program.yaml --allow-commands
command: [python3, heartbeat.py, "{name}", "{address}:{port}", "{peer}"]
members:
  log: {alive: '(\S+) is up', failed: '(\S+) is down'}
