"""The value of `Cluster.nodes`, which is copied, pickled and dumped as a plain dictionary."""

from __future__ import annotations

from collections.abc import Callable, Mapping

import yaml
from yaml.representer import SafeRepresenter

from swimnomad.errors import UsageError
from swimnomad.protocol.cluster_events import Life
from swimnomad.scripting.playback import NodeInfo


class NodeStates(dict[str, Life]):
    """The state of each member. A lookup also takes the other names of any node."""

    def __init__(self, states: Mapping[str, Life], find: Callable[[str], NodeInfo]) -> None:
        super().__init__(states)
        self._find = find

    def __missing__(self, name: str) -> Life:
        try:
            node = self._find(name)
        except UsageError:
            raise KeyError(name) from None
        return self.get(node.name, node.state)

    def __reduce__(self) -> tuple[type, tuple[object, ...]]:
        return dict, (dict(self),)  # The cluster cannot be copied.


for _dumper in ("SafeDumper", "Dumper", "CSafeDumper", "CDumper"):
    if hasattr(yaml, _dumper):  # PyYAML can be built without its C classes.
        getattr(yaml, _dumper).add_representer(NodeStates, SafeRepresenter.represent_dict)
