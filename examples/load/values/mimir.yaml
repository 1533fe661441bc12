# Values of the mimir-distributed Helm chart, for zone-rollout.yaml.
mimir:
  structuredConfig:
    ingest_storage: {enabled: false}
    ingester: {push_grpc_method_enabled: true}
kafka: {enabled: false}
ingester:
  replicas: 60
  zoneAwareReplication: {enabled: true, maxUnavailable: 50}
store_gateway: {replicas: 18}
distributor: {replicas: 60}
querier: {replicas: 48}
ruler: {replicas: 9}
compactor: {replicas: 6}
alertmanager: {replicas: 3}
