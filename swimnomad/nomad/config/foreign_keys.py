"""Nomad configuration keys that swimnomad accepts but mostly ignores, grouped by block."""

from collections.abc import Mapping

from swimnomad.nomad.config.keys import Key, KeyKind, fields

_SCHEDULER = {
    "scheduler_algorithm": Key(KeyKind.TEXT, allowed=("binpack", "spread")),
    "preemption_config": Key(
        KeyKind.OPAQUE,
        fields=fields(
            switch="system_scheduler_enabled batch_scheduler_enabled service_scheduler_enabled"
        ),
    ),
}

FOREIGN: Mapping[str, Mapping[str, Key]] = {
    "": fields(
        text="plugin_dir",
        named="plugin",
        flag="disable_update_check",
        switch="disable_anonymous_signature",
        defaults={"disable_update_check": False},
        shown={"plugin": "Plugins"},
        within={"plugin": fields(replaced="args", opaque="config")},
    ),
    "audit": fields(
        flag="enabled",
        named="filter sink",
        shown={"filter": "Filters", "sink": "Sinks"},
        within={
            "filter": fields(text="type", replaced="endpoints stages operations"),
            "sink": fields(
                text="type delivery_guarantee format path",
                int="rotate_bytes rotate_max_files",
                duration_text="rotate_duration",
            ),
        },
    ),
    "autopilot": fields(
        flag="cleanup_dead_servers enable_redundancy_zones disable_upgrade_migration"
        " enable_custom_upgrades",
        duration="server_stabilization_time last_contact_threshold",
        int="max_trailing_logs min_quorum",
        defaults={
            "server_stabilization_time": 10.0,
            "last_contact_threshold": 0.2,
            "max_trailing_logs": 250,
        },
    ),
    "client": fields(
        text="state_dir alloc_dir node_class network_interface cni_path cni_config_dir"
        " bridge_network_name bridge_network_subnet",
        map="options meta chroot_env",
        int="network_speed cpu_total_compute memory_total_mb client_min_port"
        " client_max_port gc_parallel_destroys gc_max_allocs",
        duration_text="max_kill_timeout",
        duration="gc_interval",
        float="gc_disk_usage_threshold gc_inode_usage_threshold",
        flag="no_host_uuid bind_wildcard_default_host_network",
        switch="disable_remote_exec",
        named="host_volume host_network",
        defaults={
            "max_kill_timeout": "30s",
            "client_min_port": 14000,
            "client_max_port": 14512,
            "gc_interval": 60.0,
            "gc_parallel_destroys": 2,
            "gc_disk_usage_threshold": 80.0,
            "gc_inode_usage_threshold": 70.0,
            "gc_max_allocs": 50,
            "no_host_uuid": True,
            "bind_wildcard_default_host_network": True,
        },
        shown={
            "cpu_total_compute": "CpuCompute",
            "memory_total_mb": "MemoryMB",
            "host_volume": "HostVolumes",
            "host_network": "HostNetworks",
        },
        within={
            "host_volume": fields(text="path", switch="read_only"),
            "host_network": fields(text="cidr interface reserved_ports"),
        },
    ),
    "client.reserved": fields(
        int="cpu memory disk",
        text="reserved_ports",
        shown={"memory": "MemoryMB", "disk": "DiskMB"},
    ),
    "client.template": fields(
        replaced="function_denylist function_blacklist",
        switch="disable_file_sandbox",
        defaults={"function_denylist": ("plugin",)},
        shown={"disable_file_sandbox": "DisableSandbox"},
    ),
    "consul": fields(
        text="address auth ca_file cert_file client_http_check_name client_service_name"
        " grpc_address key_file namespace server_http_check_name server_rpc_check_name"
        " server_serf_check_name server_service_name",
        flag="allow_unauthenticated auto_advertise client_auto_join server_auto_join"
        " share_ssl verify_ssl",
        switch="checks_use_advertise ssl",
        replaced="tags",
        duration="timeout",
        secret="token",
        defaults={
            "address": "127.0.0.1:8500",
            "allow_unauthenticated": True,
            "auto_advertise": True,
            "client_auto_join": True,
            "client_http_check_name": "Nomad Client HTTP Check",
            "client_service_name": "nomad-client",
            "server_auto_join": True,
            "server_http_check_name": "Nomad Server HTTP Check",
            "server_rpc_check_name": "Nomad Server RPC Check",
            "server_serf_check_name": "Nomad Server Serf Check",
            "server_service_name": "nomad",
            "timeout": 5.0,
            "verify_ssl": True,
        },
        shown={
            "address": "Addr",
            "ssl": "EnableSSL",
            "grpc_address": "GRPCAddr",
            "share_ssl": "ShareSSL",
            "verify_ssl": "VerifySSL",
        },
    ),
    "sentinel": fields(
        named="import",
        shown={"import": "Imports"},
        within={"import": fields(text="path", replaced="args")},
    ),
    "server": fields(
        text="data_dir",
        int="protocol_version raft_multiplier num_schedulers event_buffer_size",
        appended="enabled_schedulers",
        duration_text="node_gc_threshold job_gc_interval job_gc_threshold eval_gc_threshold"
        " deployment_gc_threshold csi_volume_claim_gc_threshold csi_plugin_gc_threshold",
        duration="heartbeat_grace min_heartbeat_ttl",
        float="max_heartbeats_per_second",
        switch="rejoin_after_leave",
        flag="enable_event_broker",
        opaque="default_scheduler_config",
        defaults={
            "raft_multiplier": None,
            "num_schedulers": None,
            "enable_event_broker": True,
            "event_buffer_size": 100,
        },
        within={"default_scheduler_config": _SCHEDULER},
    ),
    "telemetry": fields(
        text="circonus_api_app circonus_api_url circonus_broker_id"
        " circonus_broker_select_tag circonus_check_display_name"
        " circonus_check_force_metric_activation circonus_check_id"
        " circonus_check_instance_id circonus_check_search_tag circonus_check_tags"
        " circonus_submission_interval circonus_submission_url datadog_address"
        " statsd_address statsite_address",
        secret="circonus_api_token",
        duration_text="collection_interval",
        replaced="datadog_tags prefix_filter",
        switch="disable_dispatched_job_summary_metrics disable_hostname prometheus_metrics"
        " publish_allocation_metrics publish_node_metrics use_node_name",
        flag="filter_default",
        defaults={"collection_interval": "1s"},
        shown={
            "circonus_submission_url": "CirconusCheckSubmissionURL",
            "datadog_address": "DataDogAddr",
            "datadog_tags": "DataDogTags",
            "statsd_address": "StatsdAddr",
            "statsite_address": "StatsiteAddr",
        },
    ),
    "vault": fields(
        text="address namespace create_from_role ca_file ca_path cert_file key_file"
        " tls_server_name task_token_ttl",
        flag="allow_unauthenticated enabled tls_skip_verify",
        secret="token",
        defaults={"address": "https://vault.service.consul:8200", "allow_unauthenticated": True},
        shown={
            "address": "Addr",
            "create_from_role": "Role",
            "ca_file": "TLSCaFile",
            "ca_path": "TLSCaPath",
            "cert_file": "TLSCertFile",
            "key_file": "TLSKeyFile",
        },
    ),
}
"""Keys of Nomad 1.0.4, including the Enterprise-only `audit` and `sentinel` blocks."""

UNSHOWN: Mapping[str, Mapping[str, Key]] = {
    "": fields(
        flag="log_include_location",
        opaque="ui reporting eventlog",
        named="keyring",
    ),
    "acl": fields(duration_text="role_ttl"),
    "client": fields(
        text="alloc_mounts_dir bridge_network_subnet_ipv6 cgroup_parent common_plugin_dir"
        " host_volume_plugin_dir host_volumes_dir node_pool preferred_address_family"
        " log_file reservable_cores",
        flag="bridge_network_hairpin_mode cpu_disable_dmidecode default_ineligible"
        " gc_volumes_on_node_gc nomad_service_discovery",
        int="disk_free_mb disk_total_mb max_dynamic_port min_dynamic_port node_max_allocs",
        opaque="artifact drain_on_shutdown stats users",
        named="fingerprint",
    ),
    "client.reserved": fields(text="cores"),
    "client.template": fields(
        duration_text="block_query_wait max_stale",
        opaque="consul_retry nomad_retry vault_retry wait wait_bounds",
    ),
    "consul": fields(
        text="grpc_ca_file name service_auth_method task_auth_method",
        int="client_failures_before_critical client_failures_before_warning"
        " server_failures_before_critical server_failures_before_warning",
        opaque="service_identity task_identity",
    ),
    "rpc": fields(
        int="accept_backlog",
        duration_text="connection_write_timeout dial_timeout keep_alive_interval"
        " stream_close_timeout stream_open_timeout",
    ),
    "sentinel": fields(replaced="additional_enabled_modules"),
    "server": fields(
        text="job_max_source_size license_path log_file oidc_issuer",
        flag="non_production",
        int="job_default_priority job_max_count job_max_priority job_tracked_versions"
        " plan_apply_pipeline raft_snapshot_threshold raft_trailing_logs",
        float="deploy_query_rate_limit",
        duration="failover_heartbeat_ttl",
        duration_text="acl_token_gc_threshold batch_eval_gc_threshold"
        " csi_volume_claim_gc_interval raft_snapshot_interval root_key_gc_interval"
        " root_key_gc_threshold root_key_rotation_threshold start_timeout",
        opaque="client_introduction plan_rejection_tracker raft_boltdb raft_logstore search",
    ),
    "telemetry": fields(
        flag="disable_allocation_hook_metrics disable_quota_utilization_metrics"
        " disable_rpc_rate_metrics_labels include_alloc_metadata_in_metrics",
        duration_text="in_memory_collection_interval in_memory_retention_period",
        replaced="allowed_metadata_keys_in_metrics",
    ),
    "vault": fields(
        text="name jwt_auth_backend_path",
        duration_text="connection_retry_interval",
        opaque="default_identity",
    ),
}
"""Keys that `/v1/agent/self` omits, to match Nomad 1.0.4.

Most were added in later Nomad versions, and are accepted so that current configuration files load.
Their types are checked.
"""
