"""States in which `diagnose` must find nothing."""

import ssl

from reproduce.repairs.certificates import create_certificates
from reproduce.repairs.cluster import THREE, Cluster
from reproduce.repairs.states import (
    form_with_acls,
    form_with_two_networks,
    state,
    wait_registered,
)


@state("consul nomad dskit alertmanager", "healthy")
def healthy(cluster: Cluster) -> None:
    """A fourth member has joined, and left again."""
    cluster.form_three()
    leaves = {"leave_on_terminate": True} if cluster.product in ("consul", "nomad") else {}
    cluster.launch("n4", **leaves)
    cluster.until(cluster.is_healthy)
    cluster.stop("n4")
    if leaves:
        cluster.launch("c7")
    if cluster.product == "consul":
        wait_registered(cluster)
    cluster.until(cluster.is_healthy)


@state("consul nomad", "healthy")
def healthy_with_acls(cluster: Cluster) -> None:
    form_with_acls(cluster)


@state("consul nomad", "healthy")
def healthy_with_tls(cluster: Cluster) -> None:
    """With ACLs too. The certificate, from the product's own command, has no IP address."""
    product, prefix = cluster.product, cluster.product.upper()
    files = create_certificates(product)
    ca = files["ca_file"]
    cluster.scheme, cluster.tls = "https", ssl.create_default_context(cafile=ca)
    cluster.tls.check_hostname = False
    cluster.tls.verify_flags &= ~ssl.VERIFY_X509_STRICT
    name = "server.dc1.consul" if product == "consul" else "server.global.nomad"
    cluster.environment = {f"{prefix}_CACERT": ca, f"{prefix}_TLS_SERVER_NAME": name}
    if product == "consul":
        form_with_acls(cluster, ports={"http": -1, "https": cluster.http_port}, **files)
    else:
        form_with_acls(cluster, tls={"http": True, "rpc": True, **files})


@state("consul nomad", "healthy")
def healthy_with_two_datacenters(cluster: Cluster) -> None:
    cluster.form_three()
    cluster.foreign = {"n4"}
    if cluster.product == "consul":
        wan = [cluster.ip("n1")]
        cluster.launch("n4", join=[], datacenter="dc2", bootstrap_expect=1, retry_join_wan=wan)
        cluster.until(lambda: len(cluster.call("n1", "/v1/catalog/datacenters")) == 2)
    else:
        cluster.launch("n4", join=THREE, region="west", server={"bootstrap_expect": 1})
    cluster.until(lambda: cluster.call("n4", "/v1/operator/autopilot/health"))
    cluster.until(cluster.is_healthy)
    cluster.asked = ["n1", "n4"]


@state("nomad", "healthy")
def healthy_with_two_networks(cluster: Cluster) -> None:
    form_with_two_networks(cluster)


@state("consul nomad", "healthy")
def healthy_with_five_servers(cluster: Cluster) -> None:
    cluster.form_three()
    cluster.launch("n4", "n5")
    cluster.until(cluster.is_healthy)
    cluster.until(lambda: cluster.call("n1", "/v1/operator/autopilot/health")["Healthy"])
