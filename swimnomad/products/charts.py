"""The Helm charts whose values swimnomad can name.

Source: the `values.yaml` and templates of hashicorp/consul-k8s (charts/consul),
grafana-community/helm-charts, prometheus-community/helm-charts and bitnami/charts, as of 2026.
"""

from swimnomad.base.values import Value


class Chart(Value, frozen=True, kw_only=True):
    """Where a chart's values have the settings of a workload. An empty key means that they do not.

    In a key, `{component}` stands for the workload's component label in camel case.
    """

    name: str
    """Its name in the label `helm.sh/chart` or `chart`."""
    reference: str
    """A usual way to refer to it in a command."""
    image: str = ""
    """A part of its image's name, if other charts have the same name."""
    resources: str = "{component}.resources"
    min_ready_seconds: str = ""
    grace_period: str = ""
    probe_delay: str = ""
    custom_probe: str = ""
    """The key of a whole readiness probe."""
    extra_config: str = ""
    """The key of a JSON document that is added to the product's configuration."""
    extra_config_file: str = ""
    """The name of the file in which a pod has that document."""
    sets_strategy: bool = True
    """Whether its StatefulSets have an `updateStrategy` even without a partition."""
    pairs_leave_with_min_quorum: bool = False
    """Whether it sets Autopilot's `min_quorum` together with `leave_on_terminate`."""


_BITNAMI = "oci://registry-1.docker.io/bitnamicharts"
CHARTS = (
    Chart(
        name="consul-helm",
        reference="hashicorp/consul",
        extra_config="{component}.extraConfig",
        extra_config_file="extra-from-values.json",
        sets_strategy=False,
        pairs_leave_with_min_quorum=True,
    ),
    Chart(name="loki", reference="grafana-community/loki"),
    Chart(
        name="tempo-distributed",
        reference="grafana-community/tempo-distributed",
        min_ready_seconds="{component}.minReadySeconds",
    ),
    Chart(name="tempo", reference="grafana-community/tempo", resources="tempo.resources"),
    Chart(
        name="alertmanager",
        reference="prometheus-community/alertmanager",
        resources="resources",
        min_ready_seconds="minReadySeconds",
    ),
    Chart(
        name="consul",
        reference=f"{_BITNAMI}/consul",
        image="bitnami",
        resources="resources",
        grace_period="terminationGracePeriodSeconds",
        probe_delay="readinessProbe.initialDelaySeconds",
        custom_probe="customReadinessProbe",
    ),
    Chart(name="grafana-loki", reference=f"{_BITNAMI}/grafana-loki"),
    Chart(name="grafana-mimir", reference=f"{_BITNAMI}/grafana-mimir"),
    Chart(name="grafana-tempo", reference=f"{_BITNAMI}/grafana-tempo"),
)


def chart_named(name: str, image: str) -> Chart | None:
    """Return the known chart that has this name and runs this image, if any."""
    return next((chart for chart in CHARTS if chart.name == name and chart.image in image), None)


def key_for(template: str, component: str) -> str:
    """Fill in a key of a `Chart`. The result is empty if it needs a component that is unknown."""
    if "{component}" in template and not component:
        return ""
    first, *others = component.split("-")
    return template.format(component=first + "".join(map(str.capitalize, others)))
