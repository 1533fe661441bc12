"""Reads facts from start-up lines, metrics, and the tables of `members` and similar commands."""

import re
from typing import Final

from swimnomad.products.catalog import LOG_FORMATS
from swimnomad.products.joining import Fact
from swimnomad.tools.diagnose.facts.record import NodeFacts, Statement, tag_statements

_PATTERNS: Final = [re.compile(fact) for form in LOG_FORMATS.values() for fact in form.facts]
_ANY_FACT: Final = re.compile(re.sub(r"\?P<\w+>", "?:", "|".join(p.pattern for p in _PATTERNS)))
_HEADER: Final = re.compile(r"(?:Node|Name) +(?:ID +)?Addr(?:ess)? +(?:Port +)?Stat(?:us|e)\b")
_CLIENT_HEADER: Final = re.compile(r"ID +(?:Node Pool +)?DC +Name +Class .*\bStatus\b")
"""The header of `nomad node status`."""
_CLIENT_STATUSES: Final = ("initializing", "ready", "down", "disconnected")
_STATES: Final = ("alive", "leaving", "left", "failed", "leader", "follower")
_IP_ADDRESS: Final = re.compile(r"\[?[\da-f]*[.:][\da-f.:\]]+")
_QUOTATION: Final = re.compile(r"^>[> ]*")
_MEMBER_METRIC: Final = re.compile(
    r"(?:alertmanager_cluster_members"
    r"|(?:(?P<prefix>loki|cortex|tempo)_)?(?P<dskit>memberlist_client_cluster_members_count))"
    r"(?P<labels>\{.*\})? +(?P<count>\d+)\b"
)
_METRIC_PREFIXES: Final = {"cortex": "mimir", "tempo": "tempo"}
_STATUS: Final = r"\s+(?:alive|leaving|left|failed)"
_ROWS: Final = {
    "node addr status type build protocol dc": rf"\S+:\d+{_STATUS}\s+(?:server|client)\b",
    "name addr port status leader protocol build datacenter region": (
        rf"\S+\s+\d+{_STATUS}\s+(?:true|false)\b"
    ),
    "node id addr state voter": r"\S+\s+\S+:\d+\s+(?:leader|follower)\s+(?:true|false)\b",
    "member addr status tags": rf"\S+:\d+{_STATUS}\b",
}
"""The columns of each table, and what follows the name in its rows. `serf members` prints no
header, and `grep` removes those of the others."""
_ANY_ROW: Final = re.compile(rf"\S+\s+(?:{'|'.join(f'({row})' for row in _ROWS.values())})")
_RECORDS_MAX: Final = 20_000


class OutputFacts:
    """The records in one stream of lines: one for each start, and one for each row of a table."""

    def __init__(self) -> None:
        self.starts: list[NodeFacts] = []
        self.rows: list[NodeFacts] = []
        self._columns: list[str] = []
        self._header = ""
        """The file and line of the header that gave the columns."""

    def read(self, text: str, file: str, line: int) -> None:
        """Read the next line, whose secrets are masked."""
        text = _QUOTATION.sub("", text)
        if _HEADER.match(text) or _CLIENT_HEADER.match(text):
            header = text.lower().replace("raft version", "raft").replace("address", "addr")
            self._columns = header.replace("node pool", "pool").split()
            self._header = f"{file}:{line}"
        elif self._columns and self._read_row(self._columns, text, file, line):
            return
        elif metric := _MEMBER_METRIC.match(text):
            self._read_metric(metric, file, line)
        elif (row := _ANY_ROW.match(text)) and row.lastindex:
            self._read_row(list(_ROWS)[row.lastindex - 1].split(), text, file, line)
        elif _ANY_FACT.search(text):
            self._read_banner(text, file, line)

    def note_join(self, name: str) -> None:
        """Give the latest start this name, if the start has a banner but no name yet.

        The first join that a node logs after its banner is its own.
        """
        if self.starts and self.starts[-1].role is not None:
            self.starts[-1].name = self.starts[-1].name or name

    def _read_banner(self, text: str, file: str, line: int) -> None:
        matches = filter(None, (pattern.search(text) for pattern in _PATTERNS))
        statements = {
            Fact(group): [Statement(value, text, file, line)]
            for match in matches
            for group, value in match.groupdict().items()
        }
        # A process states each fact once, but may retry its join.
        if not self.starts or (statements.keys() - {Fact.JOIN}) & self.starts[-1].statements.keys():
            self.starts.append(NodeFacts(""))
            del self.starts[:-_RECORDS_MAX]
        self.starts[-1].read(statements)

    def _read_metric(self, metric: re.Match[str], file: str, line: int) -> None:
        is_dskit = metric["dskit"] is not None
        product = _METRIC_PREFIXES.get(metric["prefix"], "dskit") if is_dskit else "alertmanager"
        instance = re.search(r'\b(?:pod|instance)="([^"]+)"', metric["labels"] or "")
        node = NodeFacts(instance[1] if instance else file, product)
        self._add(
            node.read({Fact.MEMBER_COUNT: [Statement(metric["count"], metric[0], file, line)]})
        )

    def _add(self, node: NodeFacts) -> None:
        if len(self.rows) < _RECORDS_MAX:
            self.rows.append(node)

    def _read_row(self, columns: list[str], text: str, file: str, line: int) -> bool:
        row = dict(zip(columns, text.split(), strict=False))
        if "class" in row and row.get("status") in _CLIENT_STATUSES:
            status = Statement(row["status"], text, file, line)
            self._add(NodeFacts(row["name"], "nomad").read({Fact.CLIENT_STATUS: [status]}))
            return True
        address = row.get("addr", "")
        # People mask addresses. Without a header, `NAME HOST:PORT failed` may be any message.
        is_masked_row = "member" not in row and row.get("status", row.get("state")) in _STATES
        if not (is_masked_row or _IP_ADDRESS.fullmatch(address)):
            self._columns = []
            return False
        is_nomad = "name" in row or address.endswith(":4647")
        product = "nomad" if is_nomad else "consul"
        if "member" in row and not address.endswith((":8301", ":8302")):
            product = "serf"
        row |= re.findall(r"(\w+)=([^,]*)", row.get("tags", ""))
        name = text.split()[0].replace("(unknown)", address)
        node = NodeFacts(name, product).read(tag_statements(row, file, line))
        address_fact = Fact.RAFT_ADDRESS if "state" in row else Fact.ADVERTISE
        node.read({address_fact: [Statement(address, text, file, line)]})
        if "leader" in columns and row.get("leader") in ("true", "false"):
            state = "leader" if row["leader"] == "true" else "follower"
            node.read({Fact.IS_LEADER: [Statement(state, text, file, line)]})
        if columns is self._columns and "status" in row:
            node.read({Fact.LISTED_IN: [Statement(self._header, text, file, line)]})
        self._add(node)
        return True
