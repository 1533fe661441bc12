server:
  replicas: 3
  resources:
    requests: {memory: 50Mi, cpu: 40m}
    limits: {memory: 200Mi}
  extraConfig: "{}"
  updatePartition: 0
  annotations: {}
  # HashiCorp's chart has no such values.
  leaves: true # Whether a server leaves on SIGTERM, as in the chart's current versions.
  beforeStart: "" # Shell commands that inject a fault.
