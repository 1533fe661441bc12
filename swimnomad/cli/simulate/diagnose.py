"""`swimnomad diagnose`: find the cause of trouble in a running cluster, or in its logs."""

import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import chdir, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TextIO

import click
lazy from msgspec.structs import replace
lazy from rich.progress import BarColumn, DownloadColumn, TextColumn, TimeRemainingColumn

from swimnomad.base.output_kinds import CLUSTER_STATE, DIAGNOSIS_JSON, DIAGNOSIS_PAGE, SCENARIO
from swimnomad.base.outputs import STDOUT, Output, check_outputs
from swimnomad.cli.common.attaching import (
    attach_options,
    attached,
    refuse_with_attach,
    trust_members_option,
)
from swimnomad.cli.common.escaping import escape_controls
from swimnomad.cli.common.failures import Unwritten
from swimnomad.cli.common.options import option
from swimnomad.cli.common.output import echo_line
from swimnomad.cli.simulate.report_directory import report_file
from swimnomad.cli.simulate.run_options import refuse_stdout
lazy from swimnomad.base.api_addresses import is_api_address
lazy from swimnomad.base.prose import abbreviated
lazy from swimnomad.cli.common.progress import progress_bar, run_progress
lazy from swimnomad.cli.simulate.diagnose_output import echo_diagnosis, echo_reproduction
lazy from swimnomad.clusters.places.kubernetes import KubernetesPlace
lazy from swimnomad.clusters.places.place import AttachOptions
lazy from swimnomad.clusters.state.credentials import addresses_in_environment
lazy from swimnomad.clusters.state.saved import ClusterState
lazy from swimnomad.errors import UsageError
lazy from swimnomad.tools.diagnose.diagnosis import Diagnosis, diagnose, diagnose_logs
lazy from swimnomad.tools.diagnose.page import diagnosis_page
lazy from swimnomad.tools.diagnose.reading.reader import Progress
lazy from swimnomad.tools.diagnose.reproduction import Reproduction, reproduce
lazy from swimnomad.tools.diagnose.state.assessment import watch_state

PAGE_NAME, JSON_NAME, STATE_NAME = "report.html", "diagnosis.json", "cluster-state.json"
_PATH = click.Path(path_type=Path, readable=False)


@click.command("diagnose")
@click.argument("paths", metavar="PATH|URL...", nargs=-1, type=click.Path(readable=False))
@attach_options("program", shared=("trust_members",))
@trust_members_option
@option(
    "--product",
    metavar="NAME",
    help="Product of the logs or addresses, such as consul or loki. [default: detected]",
)
@option(
    "--since",
    metavar="TIME",
    help='Ignore lines before this time, such as "2024-03-01 10:00" (UTC unless it has a zone).',
)
@option("--until", metavar="TIME", help="Ignore lines after this time.")
@option("--all-repairs", is_flag=True, help="Print every alternative repair. [default: three]")
@option(
    "--json",
    "json_path",
    type=_PATH,
    metavar="FILE",
    help="Write the findings to FILE as JSON; use - for standard output.",
)
@option(
    "--report",
    type=_PATH,
    metavar="DIR",
    help=f"Write {PAGE_NAME} and {JSON_NAME} to DIR and, for a running cluster, {STATE_NAME},"
    " which has no secrets and which `diagnose DIR` reads again. A saved state is never replaced.",
)
@option(
    "--save-scenario",
    "scenario",
    type=_PATH,
    callback=refuse_stdout,
    metavar="FILE",
    help="Write the incident to FILE as a scenario, simulate it and compare the symptoms.",
)
@option(
    "--members",
    type=click.IntRange(3, 1000),
    metavar="N",
    help="Cluster size for --save-scenario. [default: the members named in the logs]",
)
def command(
    *,
    paths: tuple[str, ...],
    attach: AttachOptions | None,
    trust_members: bool,
    product: str | None,
    since: str | None,
    until: str | None,
    all_repairs: bool,
    json_path: Path | None,
    report: Path | None,
    scenario: Path | None,
    members: int | None,
) -> None:
    """Find out what is wrong with a cluster, and how to repair it.

    URL is the HTTP API of a node of Consul, Nomad, Loki, Mimir, Tempo, Alertmanager or swimnomad.
    The command finds the other nodes, compares their views, and prints the steps that repair the
    cluster. It only reads. Tokens and TLS settings come from the product's own variables, such as
    CONSUL_HTTP_TOKEN and NOMAD_CACERT. Without arguments or piped input, it reads the cluster in
    NOMAD_ADDR or CONSUL_HTTP_ADDR.

    It also reads the logs of those products and of Serf, Weaviate, Docker Swarm and MetalLB, and
    says which node is at fault, why, what it cost and what to do. Other warnings and errors are
    listed with their meaning. The more nodes' logs it gets, the more certain the answer. The logs
    are not sent anywhere.

    PATH is a log file, a directory, a compressed file, an archive such as those of `consul debug`
    and `nomad operator debug`, or - for standard input. An archive or compressed file may hold up
    to 4 GiB. With --attach, both the state and the logs are those of a running cluster. For
    k8s:NAMESPACE, it also checks the pods and Services, and the repairs are kubectl commands.

    Configuration files, Compose files, Helm values and the output of `members` and `list-peers` are
    checked for consistency, with or without logs.

    Exit status: 0 if the input was analysed, with or without findings, 1 if no address could be
    read or an output file could not be written, 2 for invalid usage or if there is no known
    message, warning or setting.
    """
    if attach is not None:
        refuse_with_attach("paths")
    elif not paths:
        paths = (_default_input(),)
    if members is not None and scenario is None:
        raise click.UsageError("--members requires --save-scenario")
    files = [Path(path) for path in paths if not is_api_address(path)]
    outputs = [
        Output("--json", json_path, DIAGNOSIS_JSON),
        Output("--save-scenario", scenario, SCENARIO),
        report_file(report and report / PAGE_NAME, DIAGNOSIS_PAGE),
        report_file(report and report / JSON_NAME, DIAGNOSIS_JSON),
    ]
    if attach is not None or len(files) < len(paths):
        outputs.append(report_file(report and report / STATE_NAME, CLUSTER_STATE))
    check_outputs(files, outputs)
    if attach is None:
        with _progress(files) as progress:
            diagnosis = diagnose(
                paths,
                product=product,
                progress=progress,
                since=since,
                until=until,
                trust_members=trust_members,
            )
    else:
        diagnosis = _diagnose_attached(attach, product, since, until)

    unwritten, is_quiet = Unwritten(), json_path == STDOUT
    if not is_quiet:
        echo_diagnosis(diagnosis, suggests_scenario=scenario is None, all_repairs=all_repairs)
    document = _json(diagnosis) if json_path or report else ""
    unwritten.write(json_path, DIAGNOSIS_JSON, document)
    if report and diagnosis.state and not _was_read(report / STATE_NAME, files):
        state = diagnosis.state.state.to_json() + b"\n"
        unwritten.write(report / STATE_NAME, CLUSTER_STATE, state, makes_directory=True)
    reproduction = None if scenario is None else _reproduce(diagnosis, members, scenario)
    if scenario is not None and reproduction is not None:
        unwritten.write(scenario, SCENARIO, reproduction.yaml)
        if not is_quiet:
            echo_reproduction(reproduction, scenario)
    if report is not None:
        unwritten.write(report / JSON_NAME, DIAGNOSIS_JSON, document, makes_directory=True)
        page = diagnosis_page(diagnosis, reproduction)
        if unwritten.write(report / PAGE_NAME, DIAGNOSIS_PAGE, page) and not is_quiet:
            click.echo(f"written: {report / PAGE_NAME}")
    unwritten.raise_any()


def _default_input() -> str:
    """Return `-` if there is piped input, or else the address in the environment."""
    addresses = addresses_in_environment()
    if not sys.stdin.isatty() and not (addresses and _is_null(sys.stdin)):
        return "-"
    if len(addresses) > 1:
        raise click.UsageError(f"{' and '.join(addresses)} are both set; pass one as the URL")
    if not addresses:
        raise click.UsageError(
            "PATH is missing; pass a node's URL, log files, a directory, or - to paste lines"
        )
    return addresses.popitem()[1]


def _is_null(stream: TextIO) -> bool:
    """Return whether a stream is the null device, as standard input is in most scripts."""
    try:
        return os.path.samestat(os.fstat(stream.fileno()), os.stat(os.devnull))
    except OSError, ValueError:
        return False


def _diagnose_attached(
    attach: AttachOptions, product: str | None, since: str | None, until: str | None
) -> Diagnosis:
    """Diagnose a cluster's state and logs and, unless it is read-only, its history of faults."""
    with attached(attach, "read") as running:
        assert running is not None
        place = running.place

        async def read_state() -> ClusterState | None:
            if (reader := place.state_reader()) is None:
                return None
            if not place.reads_views:
                await place.connect()
            return await watch_state(reader)

        state = running.run(read_state)
        with TemporaryDirectory(prefix="swimnomad-") as directory, chdir(directory):
            running.run(lambda: place.save_logs(Path(), is_whole=True))
            if state is not None and isinstance(place, KubernetesPlace):
                state = replace(state, kubernetes=running.run(place.read_objects))
            files = (f"{name}.log" for name in running.roster.nodes)
            saved = set(os.listdir())
            logs = [Path(file) for file in files if file in saved]
            history = None if running.is_read_only else running.faults.ledger.read().history
            with _progress(logs) as progress:
                diagnosis = diagnose_logs(logs, state, product, progress, since, until, history)
    if diagnosis.state is None:
        return diagnosis
    # The state keeps the members' own names, because the commands of a repair need them.
    members = {view.name for view in state.readings[-1].views} if state else set()
    names = [
        f"{host} is {node}" for host, node in place.generated_names().items() if host in members
    ]
    notes = [f"Container IDs: {abbreviated(names, 10)}."] if names else []
    return replace(
        diagnosis, state=replace(diagnosis.state, notes=(*diagnosis.state.notes, *notes))
    )


def _was_read(state: Path, files: Sequence[Path]) -> bool:
    """Return whether a saved state is an input, named directly or by its directory."""
    named = {file.resolve() for file in files}
    return state.exists() and not named.isdisjoint({state.resolve(), state.parent.resolve()})


def _json(diagnosis: Diagnosis) -> str:
    return escape_controls(diagnosis.to_json().decode()) + "\n"


def _reproduce(diagnosis: Diagnosis, members: int | None, path: Path) -> Reproduction | None:
    problem = "there is no finding to reproduce" if diagnosis.clusters else "that needs logs"
    logged = diagnosis.clusters[0].findings if diagnosis.clusters else ()
    if findings := [finding for finding in logged if not finding.is_stated]:
        try:
            with run_progress(1) as progress:
                progress.set_status("simulating the incident")
                return reproduce(diagnosis.clusters[0].logs, findings, members, path)
        except UsageError as error:
            problem = str(error)
    echo_line(f"swimnomad: no scenario was written: {problem}", err=True)
    return None


@contextmanager
def _progress(paths: Sequence[Path]) -> Iterator[Progress | None]:
    """Yield a callback that draws a progress bar, or None if it would not be seen or disturb."""
    if not paths or not sys.stderr.isatty() or (STDOUT in paths and sys.stdin.isatty()):
        yield None
        return
    columns = (TextColumn("reading"), BarColumn(), DownloadColumn(), TimeRemainingColumn())
    with progress_bar(*columns) as bar:
        task = bar.add_task("", total=None)
        yield lambda done, total: bar.update(task, completed=done, total=total or None)
