server {
    enabled = true

    bootstrap_expect = 3

    rejoin_after_leave = false

    enabled_schedulers = ["service","batch","system"]
    num_schedulers = 2

    node_gc_threshold = "24h"
    eval_gc_threshold = "1h"
    job_gc_threshold = "4h"

    encrypt = ""

    retry_join = [ "10.20.0.6","10.20.0.7" ]
    retry_interval = "30s"
    retry_max = 0

    raft_protocol = 2
}
