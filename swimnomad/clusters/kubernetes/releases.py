"""Recognises a Helm release from a workload's metadata. Helm's own records are Secrets."""

import re

from swimnomad.clusters.kubernetes.objects import Metadata
from swimnomad.clusters.state.namespace import HelmRelease

RELEASE_LABELS = ("app.kubernetes.io/instance", "release")
"""The labels with which charts and operators mark the pods of one installation."""
_NAME, _NAMESPACE = "meta.helm.sh/release-name", "meta.helm.sh/release-namespace"
_GITOPS_PREFIXES = ("argocd.argoproj.io/", "helm.toolkit.fluxcd.io/")
_CHART = re.compile(r"([a-z][a-z0-9-]*?)(?:-(v?\d+\.\d+\.\d+[\w.-]*))?")
_WORD = re.compile(r"[a-z0-9][a-z0-9.-]*")
"""The names that may become arguments of a printed command."""
_INSTALL_TIME = 2.0
"""Seconds after an object's creation within which a change is part of the installation."""


def release_of(metadata: Metadata, namespace: str, image: str) -> HelmRelease | None:
    """Return the release of a workload; None if it does not come from a chart."""
    labels, annotations = metadata.labels, metadata.annotations
    name = annotations.get(_NAME) or _first_label(metadata, *RELEASE_LABELS)
    manager = _first_label(metadata, "app.kubernetes.io/managed-by", "heritage")
    is_from_chart = _NAME in annotations or manager == "Helm" or "helm.sh/chart" in labels
    # An operator copies the labels of its own resource, which is what the chart has created.
    if not is_from_chart or metadata.owner_references or not _WORD.fullmatch(name):
        return None
    chart = _CHART.fullmatch(_first_label(metadata, "helm.sh/chart", "chart"))
    component = _first_label(metadata, "app.kubernetes.io/component", "component")
    return HelmRelease(
        name=name,
        namespace=annotations.get(_NAMESPACE, namespace),
        chart=chart[1] if chart else "",
        # A label cannot have the plus sign of a version, so Helm's templates replace it.
        chart_version=(chart[2] or "").replace("_", "+") if chart else "",
        image=image,
        component=component if re.fullmatch(r"[a-z-]+", component) else "",
        is_installed=_is_installed(metadata),
        upgraded=_upgrade_time(metadata),
        is_edited=_last_template_manager(metadata) not in ("", "helm"),
    )


def _first_label(metadata: Metadata, *keys: str) -> str:
    return next((metadata.labels[key] for key in keys if key in metadata.labels), "")


def _is_installed(metadata: Metadata) -> bool:
    """Return whether Helm has applied an object, and no GitOps controller would undo a command."""
    if any(key.startswith(_GITOPS_PREFIXES) for key in (*metadata.labels, *metadata.annotations)):
        return False
    # Otherwise the output of `helm template` was applied, which leaves only the labels.
    return _NAME in metadata.annotations or not metadata.managed_fields


def _upgrade_time(metadata: Metadata) -> float:
    created = metadata.creation_timestamp
    times = (entry.time for entry in metadata.managed_fields if entry.manager == "helm")
    latest = max(filter(None, times), default=None)
    if created is None or latest is None or (latest - created).total_seconds() <= _INSTALL_TIME:
        return 0.0
    return latest.timestamp()


def _last_template_manager(metadata: Metadata) -> str:
    """Return the program that has changed the pod template last; empty if that is unknown."""
    entries = [entry for entry in metadata.managed_fields if entry.has_template and entry.time]
    return max(entries, key=lambda entry: str(entry.time)).manager if entries else ""
