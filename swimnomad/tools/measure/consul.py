"""Read the network coordinates of Consul's `/v1/coordinate/nodes` and `/datacenters`."""

import httpx
import msgspec

from swimnomad.base.values import Value
from swimnomad.clusters.observing.agent_tokens import AgentTokens, authorize
from swimnomad.clusters.observing.http_sources import not_an_agent
from swimnomad.clusters.observing.source import Unavailable
from swimnomad.clusters.recipients import Recipients
from swimnomad.products.swimnomad_agent import SWIMNOMAD
from swimnomad.protocol.serf.coordinates import Coordinate
from swimnomad.tools.measure.agents import AgentEstimates, Estimates, estimates_between

NODES_PATH = "/v1/coordinate/nodes"


class _Coord(Value, frozen=True, rename="pascal"):
    vec: tuple[float, ...]
    error: float
    adjustment: float
    height: float


class _Node(Value, frozen=True, rename="pascal"):
    node: str
    coord: _Coord
    segment: str = ""
    partition: str = ""


class _Datacenter(Value, frozen=True, rename={"name": "Datacenter", "nodes": "Coordinates"}):
    name: str
    nodes: tuple[_Node, ...]


def read_consul(document: object) -> Estimates:
    """Return the estimates in a decoded JSON response.

    Raises:
        msgspec.ValidationError: If the document is not a list of coordinates.
    """
    regions: dict[str, str] = {}
    entries = msgspec.convert(document, list[dict[str, object]])
    if entries and "Datacenter" in entries[0]:
        datacenters = msgspec.convert(entries, list[_Datacenter])
        nodes = [node for one in datacenters for node in one.nodes]
        regions = {node.node: one.name for one in datacenters for node in one.nodes}
    else:
        nodes = msgspec.convert(entries, list[_Node])
    # Coordinates are comparable only within one gossip pool, so use the largest.
    pools: dict[tuple[str, str], dict[str, Coordinate]] = {}
    for node in nodes:
        pool = pools.setdefault((node.partition, node.segment), {})
        pool[node.node] = Coordinate(*msgspec.structs.astuple(node.coord))
    return estimates_between(max(pools.values(), key=len, default={}), regions)


class HttpEstimates:
    """A Consul or swimnomad agent as a source of coordinates. It gets its product's token."""

    def __init__(self, http: httpx.AsyncClient, address: str, tokens: AgentTokens) -> None:
        self.address = address
        self._http, self._tokens = http, tokens

    async def estimate(self) -> Estimates:
        """Fetch the estimates."""
        recipients = Recipients(lambda: [self.address])
        if await authorize(self._http, self.address, self._tokens, recipients) is SWIMNOMAD:
            return await AgentEstimates(self._http, self.address).estimate()
        try:
            response = await self._http.get(self.address + NODES_PATH)
            if response.status_code == httpx.codes.OK:
                return read_consul(msgspec.json.decode(response.content))
        except (httpx.HTTPError, msgspec.DecodeError, UnicodeDecodeError) as error:
            raise not_an_agent(error) from None
        if response.status_code == httpx.codes.NOT_FOUND:
            raise Unavailable("it serves no coordinates; expected a Consul or swimnomad agent")
        raise Unavailable(f"{response.status_code} {response.text[:200].strip()}")
