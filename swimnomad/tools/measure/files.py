"""Detect the format of measurement files, and derive network descriptions from them."""

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice
from pathlib import Path

import msgspec

from swimnomad.base.prose import plural
from swimnomad.errors import UsageError
from swimnomad.tools.measure import mtr
from swimnomad.tools.measure.agents import Estimates, describe_estimates
from swimnomad.tools.measure.consul import NODES_PATH, read_consul
from swimnomad.tools.measure.lines import DOCUMENT_MAX, name_of, read_lines
from swimnomad.tools.measure.losses import study_pings
from swimnomad.tools.measure.measurement import Measurement
from swimnomad.tools.measure.ping import read_pings
from swimnomad.tools.measure.runs import PingRun

HEAD_LINES = 10
"""Number of lines that are inspected to detect the format."""
_JSON = re.compile(r"\s*(?:\{|\[\s*[{\]])")
_OTHER_MTR = re.compile(r"<MTR |^[xh] 0 \S+$", re.MULTILINE)


def study_files(paths: Sequence[Path], interval: float | None = None) -> list[Measurement]:
    """Return one measurement for each kind of file: Consul's coordinates, ping or fping, and mtr.

    Args:
        paths: The files; `-` is standard input.
        interval: Seconds between pings, for output that does not show it.

    Raises:
        UsageError: If a file is unreadable, has an unknown format or contradicts itself.
    """
    runs: list[PingRun] = []
    hops: list[mtr.LastHop] = []
    estimates: list[tuple[str, Estimates]] = []
    warnings: list[str] = []
    for path in paths:
        source, rest = name_of(path), read_lines(path)
        head = list(islice(rest, HEAD_LINES))
        lines, start = chain(head, rest), "\n".join(line[:200] for line in head)
        if _JSON.match(start):
            documents = list(_documents(lines, source))
            if isinstance(documents[0], dict) and "report" in documents[0]:
                hops += mtr.read_mtr_json(documents, source)
            else:
                estimates += [(source, _coordinates(one, source)) for one in documents]
        elif any(mtr.HEAD.search(line[:200]) for line in head):
            found, unknown = mtr.read_mtr_text(lines, source)
            hops += found
            if unknown:
                warnings.append(f"{source}: {plural(unknown, 'line')} not understood")
        elif _OTHER_MTR.search(start):
            raise UsageError(f"{source}: unsupported mtr format; use --report, --csv or --json")
        else:
            log = read_pings(lines, source)
            runs += log.runs
            warnings += log.warnings
    measurements = [describe_estimates(estimates)] if estimates else []
    measurements += [study_pings(runs, interval)] if runs else []
    measurements += [mtr.study_mtr(hops)] if hops else []
    return [*measurements, Measurement(warnings=tuple(warnings))] if warnings else measurements


def _documents(lines: Iterable[str], source: str) -> Iterator[object]:
    """Yield the JSON documents of a file, which has several if reports were appended to it."""
    kept, size = [], 0
    for line in lines:
        size += len(line) + 1
        if size > DOCUMENT_MAX:
            raise UsageError(f"{source}: JSON exceeds the limit of {DOCUMENT_MAX} characters")
        kept.append(line)
    text, position, decoder = "\n".join(kept), 0, json.JSONDecoder()
    while found := re.compile(r"\S").search(text, position):
        try:
            document, position = decoder.raw_decode(text, found.start())
        except json.JSONDecodeError as error:
            raise UsageError(f"{source}:{error.lineno}: invalid JSON: {error.msg}") from None
        except RecursionError, ValueError:
            raise UsageError(f"{source}: JSON nesting or a number exceeds the limits") from None
        yield document


def _coordinates(document: object, source: str) -> Estimates:
    try:
        return read_consul(document)
    except msgspec.ValidationError as error:
        expected = f"the JSON of `mtr --json` or of Consul's {NODES_PATH}"
        raise UsageError(f"{source}: expected {expected} ({error})") from None
