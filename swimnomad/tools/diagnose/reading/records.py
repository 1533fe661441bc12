"""What is kept of each line and of each stream of lines."""

from collections import Counter
from typing import Literal

import msgspec

from swimnomad.products.logs.timestamps import Precision, with_year
from swimnomad.tools.diagnose.facts.outputs import OutputFacts
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reading.floods import Floods

Marker = Literal["starting", "started", "stopping", "name", "writer"]


class KeptLine(msgspec.Struct, gc=False):
    """A line with a timestamp, a known message, a warning or a marker."""

    time: float
    precision: Precision | None
    """None if the line has no timestamp."""
    line: int
    digest: int
    """A hash of the message, to recognise copies."""
    event: LogEvent | None = None
    marker: Marker | None = None
    """The field of `LogFormat` that matched the line.

    If that is `name`, the subject of `event` is the writer's name.
    """
    writer: str = ""
    """The writer's member name, if the line states it."""
    is_known: bool = False
    """Whether the line counts among the stream's `gossip_lines`."""


class LogStream(msgspec.Struct):
    """The lines of one file that share a prefix."""

    file: str
    source: str
    program: str
    modified: float
    """When the file was last written, as a reference for timestamps without a year."""
    records: list[KeptLine] = []
    votes: Counter[str] = msgspec.field(default_factory=Counter)
    """How many lines look like each product's."""
    voted: int = 0
    simulated: str = ""
    """The product that the log says it simulates, which outvotes any other."""
    gossip_lines: int = 0
    unknown_lines: int = 0
    """Number of warnings that are not in the catalog."""
    floods: Floods = msgspec.field(default_factory=Floods)
    output_facts: OutputFacts = msgspec.field(default_factory=OutputFacts)
    first_joins: int | None = 0
    """Joins since the process started; None once a member has failed or left."""
    earlier_writer: str = ""
    """The writer's name according to lines before the selected period."""
    awaits_own_join: bool = False
    debug: bool = False
    names_pools: bool = False
    utc_offset: float | None = None
    is_whole_file: bool = False
    """Whether no other stream of the file has gossip lines."""
    part: int = 0
    """The position, from 1, among logs that were concatenated without prefixes."""

    def utc_time(self, record: KeptLine, reference: float | None) -> float:
        """Return a record's time in UTC. Without a year, it lies near `reference`, if given."""
        time = record.time
        if record.precision is Precision.NO_YEAR:
            latest = reference + 183 * 86400 if reference else self.modified + 2 * 86400
            time = with_year(time, latest)
        if record.precision in (Precision.NO_YEAR, Precision.NO_ZONE):
            time -= self.utc_offset or 0.0
        return time

    @property
    def events(self) -> list[LogEvent]:
        """The events of its records."""
        return [record.event for record in self.records if record.event is not None]

    @property
    def has_messages(self) -> bool:
        """Whether any line is a known message or a warning."""
        return self.gossip_lines + self.unknown_lines > 0
