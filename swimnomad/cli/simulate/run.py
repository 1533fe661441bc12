"""`swimnomad run`: run scenarios and evaluate their checks."""

from dataclasses import replace
from functools import partial
from pathlib import Path

import click

from swimnomad.base.outputs import STDOUT
from swimnomad.cli.common.attaching import (
    attach_options,
    attached,
    like_option,
    read_like,
    refuse_with_attach,
)
from swimnomad.cli.common.options import option
from swimnomad.cli.simulate.engine_options import engine_options
from swimnomad.cli.simulate.packet_options import PacketOptions, packet_options
from swimnomad.cli.simulate.program_options import ProgramChoice, app_options, program_options
from swimnomad.cli.simulate.run_options import (
    junit_option,
    output_option,
    parse_settings,
    refuse_stdout,
    seeds_option,
    skip_idle_option,
)
from swimnomad.cli.simulate.run_outputs import RunOutputs
from swimnomad.cli.simulate.runs import Runs
from swimnomad.cli.simulate.scenario_file import ScenarioFile, ScenarioType
from swimnomad.scenario.spec.quantities import SEED_MAX
lazy from swimnomad.cli.simulate.recording import PAGE_NAME
lazy from swimnomad.cli.simulate.report import open_page
lazy from swimnomad.cli.simulate.report_directory import INDEX
lazy from swimnomad.clusters.places.place import AttachOptions
lazy from swimnomad.scenario.spec.capabilities import ATTACHED, capabilities
lazy from swimnomad.tools.sweep.grid import NODES_KEY, PRODUCT_KEY
lazy from swimnomad.tools.sweep.settings import Setting


@click.command("run")
@click.argument("files", metavar="SCENARIO", type=ScenarioType(), nargs=-1, required=True)
@option(
    "--on",
    "backend",
    default="sim",
    show_default=True,
    metavar="BACKEND",
    help="Backend: sim (simulated time), model (approximate, up to a million nodes), live"
    " (processes), hosts (network namespaces) or compose (containers).",
)
@attach_options("key_file", "keep_faults", shared=("program", "allow_commands"))
@like_option
@program_options
@app_options
@option(
    "--seed",
    type=click.IntRange(0, SEED_MAX),
    metavar="N",
    help="Random seed; on sim and model it determines the whole run. [default: 1]",
)
@seeds_option()
@option(
    "-n",
    "--nodes",
    type=click.IntRange(1),
    metavar="N",
    help="Number of nodes, in place of cluster.nodes.",
)
@option(
    "--product",
    metavar="NAME",
    help="Product whose settings apply, such as consul.",
)
@option(
    "--set",
    "settings",
    multiple=True,
    callback=parse_settings,
    metavar="KEY=VALUE",
    help="Replace a value of the scenario, such as cluster.nodes=50 or steps[0].pause.for=10s."
    " Repeatable.",
)
@skip_idle_option
@option(
    "--check-repeatable",
    is_flag=True,
    help="Run twice with the same seed, and fail where the runs first differ (sim only).",
)
@engine_options
@output_option(
    "--json",
    "json_path",
    help="Write the result to FILE as JSON (a list for several runs); use - for standard output.",
)
@junit_option
@output_option(
    "--journal",
    help="Write a journal of every node's inputs for `replay` (single run on sim only).",
)
@option(
    "--report",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="DIR",
    help="Write report.html, record.jsonl, result.json, report.txt and the journal (or the logs and"
    " journals of real agents) to DIR. An unchanged report of a simulation is replaced, and any"
    " other is moved to DIR/earlier-N. With multiple runs, each gets a subdirectory and"
    " index.html provides an overview.",
)
@option(
    "--logs",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="DIR",
    help="Write each node's log to DIR/NODE.log in memberlist's and Serf's wording, replacing the"
    " logs of an earlier run (single run on sim only).",
)
@option("--no-journal", is_flag=True, help="Omit journals from --report; they can be very large.")
@option(
    "--no-hash",
    is_flag=True,
    help="Omit the journal's hash from --json and --verbose if no journal is saved. It takes a"
    " quarter of the time or more.",
)
@option("--open", "open_browser", is_flag=True, help="Open the report in a browser.")
@option(
    "--narrate",
    "narrate",
    is_flag=True,
    help="Print each event as it happens (single run only).",
)
@packet_options
@output_option(
    "--pcap",
    callback=refuse_stdout,
    help="Write the gossip packets to FILE as pcapng for Wireshark, with the lines of the trace as"
    " their comments (single run on sim only).",
)
@option(
    "--verbose",
    "-v",
    is_flag=True,
    help="Also print counts, percentiles, traffic and the journal hash (single run only).",
)
def command(
    *,
    files: tuple[ScenarioFile, ...],
    backend: str,
    attach: AttachOptions | None,
    like: str | None,
    program: str,
    binary: str,
    allow_commands: bool,
    app: str,
    app_members: str,
    seed: int | None,
    seeds: range | None,
    nodes: int | None,
    product: str | None,
    settings: tuple[Setting, ...],
    skip_idle: bool,
    check_repeatable: bool,
    jobs: int | None,
    cluster: str | None,
    json_path: Path | None,
    junit: Path | None,
    journal: Path | None,
    report: Path | None,
    logs: Path | None,
    no_journal: bool,
    no_hash: bool,
    open_browser: bool,
    narrate: bool,
    packets: PacketOptions | None,
    pcap: Path | None,
    verbose: bool,
) -> int:
    """Run a scenario and evaluate its checks.

    SCENARIO is a file, or a name listed by `swimnomad scenarios`; a file takes precedence. Multiple
    scenarios and seeds run in parallel on all cores.

    With --attach, the scenario runs on your own cluster, and its faults are undone at the end. Try
    `swimnomad run drill --attach .` in the directory of a Compose project. With --like, a copy of
    your cluster runs in the simulator instead: try `swimnomad run rollout --like k8s:NAMESPACE`.

    Exit status: 0 if every check passes, 1 if one fails or is unknown, 2 for invalid usage or an
    invalid file.
    """
    programs = ProgramChoice(program, binary, allow_commands, app, app_members)
    if attach is None:
        programs.check_backends(backend)
    else:
        refuse_with_attach("backend", "binary", "like", "app", "app_members", "nodes", "product")
        backend = ATTACHED
        if attach.keep_faults and (seeds is not None or len(files) > 1):
            raise click.UsageError("--keep-faults requires a single run")
    if like is not None and not capabilities(backend).is_simulated:
        raise click.UsageError("--like requires the sim or model backend")
    if nodes or product:
        short = {NODES_KEY: nodes, PRODUCT_KEY: product}
        settings += tuple(Setting(key, (str(value),)) for key, value in short.items() if value)
    for setting in settings:
        if len(setting.values) > 1:
            text = "expected one value; write a list as [a, b], or use sweep to try several"
            raise click.UsageError(f"--set {setting.key}: {text}")
    if seed is not None and seeds is not None:
        raise click.UsageError("--seed and --seeds cannot be combined")
    for flag, value in (("--journal", journal), ("--narrate", narrate)):
        if value and not capabilities(backend).runs_protocol:
            raise click.UsageError(
                f"{flag} is not supported by the model backend, which does not record single events"
            )
    features = capabilities(backend)
    if skip_idle and not features.skips_idle:
        raise click.UsageError("--skip-idle requires the sim backend")
    if check_repeatable and not features.has_journal:
        raise click.UsageError("--check-repeatable requires the sim backend")
    if journal is not None and no_journal:
        raise click.UsageError("--journal and --no-journal cannot be combined")
    is_many = seeds is not None or len(files) > 1
    if journal is not None and (is_many or not features.has_journal):
        raise click.UsageError("--journal requires a single run on sim; use --report instead")
    if logs is not None and (is_many or not features.has_node_logs or cluster is not None):
        raise click.UsageError(
            "--logs requires a single local run on sim; --report keeps the logs of real agents"
        )
    if narrate and (is_many or json_path == STDOUT):
        raise click.UsageError(
            "--narrate requires a single run and cannot be combined with --json -"
        )
    if pcap is not None:
        packets = replace(packets or PacketOptions(), pcap_path=pcap)
    if packets is not None:
        is_local_sim = features.has_node_logs and cluster is None
        _check_packets(
            packets,
            is_one_simulation=is_local_sim and not is_many,
            is_stdout_taken=narrate or json_path == STDOUT,
        )
    if cluster is not None and (not capabilities(backend).is_simulated or narrate):
        raise click.UsageError(
            "--cluster requires the sim or model backend and cannot be combined with --narrate"
        )
    stems = [file.stem for file in files]
    if report is not None and len(set(stems)) < len(stems):
        raise click.UsageError("--report: two files have the same name; rename one of them")
    if open_browser and report is None:
        raise click.UsageError("--open requires --report DIR")
    one = 1 if seed is None else seed
    make_runs = partial(
        Runs,
        files,
        backend,
        RunOutputs(
            json_path, journal, report, has_journals=not no_journal, packets=packets, junit=junit
        ),
        narrate=narrate,
        cluster=cluster,
        verbose=verbose,
        has_hash=not no_hash,
        logs=logs,
        programs=programs,
        skip_idle=skip_idle,
        checks_repeatable=check_repeatable,
        settings=settings,
        like=read_like(like),
    )
    with attached(attach, "run", files[0].path) as running:
        runs = make_runs(running=running)
        seeds = seeds or range(one, one + 1)
        status = runs.run_many(seeds, jobs) if is_many else runs.run_one(one)
    if open_browser and report is not None:
        open_page(report / (INDEX if is_many else PAGE_NAME))
    return status


def _check_packets(
    packets: PacketOptions, *, is_one_simulation: bool, is_stdout_taken: bool
) -> None:
    if packets.pcap_path is not None and not is_one_simulation:
        raise click.UsageError("--pcap requires a single local run on sim; use tcpdump otherwise")
    if not is_one_simulation:
        raise click.UsageError(
            "--packets requires a single local run on sim. On real agents, use `swimnomad monitor"
            " --level trace`, or `replay --packets` on a journal that --report has kept"
        )
    if packets.uses_stdout and is_stdout_taken:
        raise click.UsageError(
            "--packets cannot share standard output with --narrate or --json -;"
            " use --packet-json FILE"
        )
