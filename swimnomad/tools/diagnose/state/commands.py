"""Writes the steps of a repair as POSIX shell commands. All text from nodes is quoted."""

import shlex
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime
from pathlib import PurePosixPath

from swimnomad.errors import SwimnomadError
from swimnomad.products.state.api import RaftTools
from swimnomad.tools.diagnose.findings import RepairStep
from swimnomad.tools.diagnose.state.model.cluster import Cluster
from swimnomad.tools.diagnose.state.model.node import Node
from swimnomad.tools.diagnose.state.wording import manual

Steps = Iterator[RepairStep]


class ImpossibleStep(SwimnomadError):
    """A step cannot be done where the cluster runs, so its repair is not offered."""


class Shell:
    """Builds the steps of one repair, for machines to which the user can log in.

    Attributes:
        advice: What the user must know about the steps that have been built so far.
        risks: Sentences on what those steps can lose in the environment where the cluster runs.
    """

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.advice: list[str] = []
        self.risks: list[str] = []
        self._stamp = f"{datetime.fromtimestamp(cluster.time, UTC):%Y%m%d-%H%M%S}"

    @property
    def tools(self) -> RaftTools:
        """The command lines of the product, which must have Raft."""
        assert self.cluster.api.tools is not None
        return self.cluster.api.tools

    # --- processes --------------------------------------------------------------------------------

    def bring_back(self, nodes: Sequence[Node]) -> Steps:
        """Start nodes that were down before the repair."""
        yield from map(self.start, nodes)

    def start(self, node: Node) -> RepairStep:
        """Start a node that an earlier step has stopped."""
        return RepairStep(node.name, "start")

    def stop(self, node: Node) -> RepairStep:
        """Stop a node, and keep its files."""
        return RepairStep(node.name, "stop")

    def restart(self, node: Node) -> Steps:
        """Restart a node."""
        yield self.stop(node)
        yield self.start(node)

    def by_hand(self, node: Node, instruction: str) -> RepairStep:
        """Ask for a change that no command can make."""
        return manual(node.name, instruction)

    # --- the product's API ------------------------------------------------------------------------

    def run(self, template: str, via: Node, *targets: str) -> RepairStep:
        """Run one of the product's commands against a node's API."""
        command = shlex.join(arguments(template, via.view.url, targets))
        return RepairStep(via.name, "run", command=command)

    def wait_for_leader(self, via: Node) -> RepairStep:
        """Wait until a node knows a leader."""
        attempt = shlex.join(arguments(self.tools.list_peers, via.view.url, ()))
        loop = f"(for try in 1 2 3 4 5 6; do {attempt} && exit; sleep 2; done; exit 1)"
        self.advice.append(
            "If `list-peers` never succeeds, stop there, and run this command again."
        )
        return RepairStep(via.name, "run", command=loop)

    def export_keys(self, on: Node, source: Node, file: str) -> RepairStep:
        """Write the keys of a cluster to a file on a node, which only its owner can read."""
        export = shlex.join(arguments(self.tools.export_data, source.view.url, ()))
        return RepairStep(on.name, "run", command=f"(umask 077; {export} > {shlex.quote(file)})")

    def import_keys(self, on: Node, target: Node, file: str) -> RepairStep:
        """Write the keys in a file on a node to a cluster."""
        command = shlex.join(arguments(self.tools.import_data, target.view.url, [file]))
        return RepairStep(on.name, "run", command=command)

    def post(self, via: Node, path: str, field: str, value: str) -> RepairStep:
        """Submit a form to a node's API."""
        words = "curl", "-fsS", "--data-urlencode", f"{field}={value}", via.view.url + path
        return RepairStep(via.name, "run", command=shlex.join(words))

    # --- files ------------------------------------------------------------------------------------

    def backup_path(self, node: Node, name: str, suffix: str = "") -> str:
        """Return a new path next to a server's Raft directory, or else a relative one."""
        directory = raft_directory(node)
        parent = directory.parent if directory else PurePosixPath()
        return f"{parent / name}-{self._stamp}{suffix}"

    def copy_raft_data(self, node: Node) -> RepairStep:
        """Back up the Raft directory of a stopped server."""
        if (directory := raft_directory(node)) is None:
            return self.by_hand(
                node, f"Copy `{self.tools.directory}` in `data_dir` to a safe place."
            )
        return self.on_files(
            node, "cp", "-a", str(directory), self.backup_path(node, "raft-backup")
        )

    def move_raft_data(self, node: Node) -> RepairStep:
        """Empty a stopped server, and keep its Raft directory as a backup."""
        if (directory := raft_directory(node)) is None:
            return self.by_hand(
                node, f"Move `{self.tools.directory}` in `data_dir` to a safe place."
            )
        return self.on_files(node, "mv", str(directory), self.backup_path(node, "raft-backup"))

    def move_node_id(self, node: Node) -> RepairStep:
        """Make a stopped node generate a new ID."""
        if (directory := raft_directory(node)) is None:
            return self.by_hand(node, f"Remove the file `{self.id_file}` from `data_dir`.")
        path = str(directory.with_name("node-id"))
        return self.on_files(node, "mv", path, self.backup_path(node, "node-id-backup"))

    def write_peers(self, node: Node, content: str, note: str = "") -> RepairStep:
        """Write `peers.json` on a stopped server.

        The step is manual if the Raft directory is unknown, or if `note` tells the user what to
        add.
        """
        if note or (directory := raft_directory(node)) is None:
            path = f"{self.tools.directory}/peers.json"
            return self.by_hand(node, f"Write `{path}` in `data_dir`: `{content}`. {note}".rstrip())
        return self.write(node, str(directory / "peers.json"), content)

    def recover(self, servers: Sequence[Node], content: str, note: str) -> Steps:
        """Restart servers with a `peers.json`, after a backup of their Raft data."""
        yield from map(self.stop, servers)
        for node in servers:
            yield self.copy_raft_data(node)
            yield self.write_peers(node, content, note)
        yield from map(self.start, servers)

    @property
    def id_file(self) -> str:
        """The path of the file with the node ID, within `data_dir`."""
        return str(PurePosixPath(self.tools.directory).with_name("node-id"))

    def on_files(self, node: Node, *words: str) -> RepairStep:
        """Run a command on the files of a stopped node."""
        return RepairStep(node.name, "run", command=shlex.join(words))

    def write(self, node: Node, path: str, content: str) -> RepairStep:
        """Write a file on a stopped node."""
        return RepairStep(node.name, "write", path=path, content=content)


def arguments(template: str, url: str, targets: Sequence[str]) -> list[str]:
    """Fill in one of the command lines in `RaftTools`."""
    words = []
    for word in template.split():
        if word != "{target}":
            words.append(word.format(url=url, target="".join(targets)))
        elif any(target.startswith("-") for target in targets):  # A name must not become a flag.
            words += ["--", *targets]
        else:
            words += targets
    return words


def raft_directory(node: Node) -> PurePosixPath | None:
    """Return a server's Raft directory, unless it is unknown, relative, or a Windows path."""
    path = PurePosixPath(node.view.raft_directory)
    return path if path.is_absolute() else None
