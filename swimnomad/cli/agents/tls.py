"""`swimnomad tls`: create a certificate authority and certificates for agents."""

import os
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

import click

from swimnomad.base.output_kinds import CERTIFICATE, PRIVATE_KEY
from swimnomad.base.outputs import Output, OutputFile, check_outputs, write_output
from swimnomad.cli.common.options import json_option, option
from swimnomad.errors import OperationError, UsageError, error_text
lazy from swimnomad.cli.common.client import Answers
lazy from swimnomad.live.tls import authority as certificates
lazy from swimnomad.live.tls.authority import KeyPair, Validity

DAYS = click.IntRange(min=1)
DIRECTORY = click.Path(file_okay=False, path_type=Path)
FILE = click.Path(dir_okay=False, path_type=Path)

out_option = option(
    "--out",
    type=DIRECTORY,
    default=".",
    metavar="DIR",
    help="Output directory, created if missing. [default: the current directory]",
)
force_option = option("--force", is_flag=True, help="Replace an existing certificate and key.")
domain_option = option(
    "--domain",
    default="nomad",
    show_default=True,
    metavar="LABEL",
    help="Domain suffix of certificate names. Agents accept only nomad.",
)


@click.group("tls")
def command() -> None:
    """Create a certificate authority and TLS certificates.

    Run `tls ca create` once, then `tls cert create` for each role and region. On every agent, set
    tls.ca_file to the CA certificate, and tls.cert_file and tls.key_file to the agent's own
    certificate and key. Do not copy the CA key to the agents.
    """


@command.group("ca")
def authority() -> None:
    """Manage the certificate authority."""


@command.group("cert")
def certificate() -> None:
    """Manage certificates."""


@authority.command("create")
@option("--common-name", default="", metavar="NAME", help="Common name of the CA.")
@option("--days", type=DAYS, default=1825, show_default=True, help="Validity period in days.")
@domain_option
@out_option
@force_option
@json_option
def create_authority(
    *, common_name: str, days: int, domain: str, out: Path, force: bool
) -> Answers:
    """Create a certificate authority.

    Writes `<domain>-agent-ca.pem` and `<domain>-agent-ca-key.pem`. Anyone with the key can issue
    certificates that all agents trust.
    """
    made = certificates.create_authority(_validity(days), common_name=common_name, domain=domain)
    stem = f"{_file_part('--domain', domain)}-agent-ca"
    saved = _save(out, stem, made, force=force)
    yield from _report(saved, made)


@certificate.command("create")
@option("--server", "roles", flag_value="server", multiple=True, help="Certificate for a server.")
@option("--client", "roles", flag_value="client", multiple=True, help="Certificate for a client.")
@option(
    "--cli",
    "roles",
    flag_value="cli",
    multiple=True,
    help="Create a certificate for a CLI or browser.",
)
@option("--region", default="global", show_default=True, metavar="NAME", help="Region name.")
@domain_option
@option("--ca", type=FILE, metavar="FILE", help="CA certificate. [default: the one in --out]")
@option("--key", type=FILE, metavar="FILE", help="CA private key. [default: the one in --out]")
@option("--additional-dnsname", "names", multiple=True, metavar="NAME", help="Add a DNS name.")
@option("--additional-ipaddress", "addresses", multiple=True, metavar="IP", help="Add an IP.")
@option("--days", type=DAYS, default=365, show_default=True, help="Validity period in days.")
@out_option
@force_option
@json_option
def create_certificate(
    *,
    roles: Sequence[str],
    region: str,
    domain: str,
    ca: Path | None,
    key: Path | None,
    names: Sequence[str],
    addresses: Sequence[str],
    days: int,
    out: Path,
    force: bool,
) -> Answers:
    """Create a certificate for a server, a client or the CLI.

    Specify exactly one of --server, --client and --cli. Writes `<region>-<role>-<domain>.pem` and
    `<region>-<role>-<domain>-key.pem`. The certificate is valid for `<role>.<region>.<domain>`,
    localhost and 127.0.0.1. Anyone with a server certificate and its key can join as a server.
    """
    if len(roles) != 1:
        raise click.UsageError("exactly one of --server, --client and --cli is required")
    stem = f"{_file_part('--region', region)}-{roles[0]}-{_file_part('--domain', domain)}"
    signer = KeyPair(
        _read("--ca", ca or out / f"{domain}-agent-ca.pem"),
        _read("--key", key or out / f"{domain}-agent-ca-key.pem"),
    )
    made = certificates.create_certificate(
        signer,
        _validity(days),
        role=certificates.CertificateRole(roles[0]),
        region=region,
        domain=domain,
        dns_names=names,
        ip_addresses=addresses,
    )
    saved = _save(out, stem, made, force=force)
    yield from _report(saved, made)


class Saved(NamedTuple):
    """The paths of a saved certificate and its key."""

    certificate: Path
    key: Path


def _validity(days: int) -> Validity:
    return Validity.days(datetime.now(UTC), days)


def _file_part(name: str, value: str) -> str:
    """Return the value of option `name` after checking that it is safe in a file name."""
    if not value or set(value) & set("/\0") or value.startswith("."):
        raise click.UsageError(f"{name}: {value!r} cannot be used in a file name")
    return value


def _read(name: str, path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError as error:
        why = error_text(error)
        raise UsageError(f"{name}: cannot read {path}: {why}; see `tls ca create`") from None


def _save(directory: Path, stem: str, pair: KeyPair, *, force: bool) -> Saved:
    """Write the certificate and its key, or neither."""
    saved = Saved(directory / f"{stem}.pem", directory / f"{stem}-key.pem")
    existing = [str(path) for path in saved if os.path.lexists(path)]
    if existing and not force:
        verb = "exists" if len(existing) == 1 else "exist"
        raise UsageError(f"{' and '.join(existing)} already {verb}; use --force to overwrite")
    key = PRIVATE_KEY._replace(needs_new_path=not force)
    certificate = CERTIFICATE._replace(needs_new_path=not force)
    files = {saved.key: key, saved.certificate: certificate}
    check_outputs([], [Output("--out", *file, makes_directory=True) for file in files.items()])
    try:
        directory.mkdir(parents=True, exist_ok=True)
        # Neither file gets its name before both are complete.
        with OutputFile(saved.certificate, certificate) as public:
            public.write(pair.certificate)
            public.flush()
            write_output(saved.key, key, pair.key)
    except OSError as error:
        text = f"cannot write to {directory}: {error_text(error)}"
        raise OperationError(text, may_have_happened=force) from None
    return saved


def _report(saved: Saved, pair: KeyPair) -> Answers:
    yield {
        "Certificate": str(saved.certificate),
        "Key": str(saved.key),
        "NotAfter": pair.not_after.isoformat().replace("+00:00", "Z"),
    }
    click.echo(f"certificate: {saved.certificate} (valid until {pair.not_after:%Y-%m-%d})")
    click.echo(f"key:         {saved.key}")
