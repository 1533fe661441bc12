"""Finds or makes the image of helper containers, which needs only `python3` and `nft`."""

from __future__ import annotations

import inspect
import io
import logging
import os
import platform
import re
import shutil
import sys
import tarfile
from pathlib import Path

from swimnomad.base.children import base_interpreter
from swimnomad.clusters.docker import helper_program
from swimnomad.clusters.docker.engine import agent_image, docker, run_command
from swimnomad.errors import OperationError, UsageError

IMAGE = "swimnomad-helper"
_DOCKERFILE = b"""\
FROM python:3.13-slim-bookworm
RUN apt-get update && apt-get install --yes --no-install-recommends nftables
"""
_LIST_MODULES = """
for module in list(sys.modules.values()):
    print(getattr(module, "__file__", ""), getattr(module, "__cached__", ""), sep="\\n")
"""

logger = logging.getLogger(__name__)


async def helper_image() -> str:
    """Return an image for helpers. If the engine has none, make one.

    Raises:
        UsageError: If that fails.
    """
    for image in (IMAGE, agent_image()):
        if await docker("images", "--quiet", image):
            return image
    logger.warning("note: making the image %s, which is needed once", IMAGE)
    nft = shutil.which("nft") or shutil.which("nft", path="/usr/sbin:/sbin")
    system = await docker("info", "--format", "{{.OSType}} {{.Architecture}}")
    try:
        if nft and system == f"{sys.platform} {platform.machine()}":
            await _import_local_programs(nft)
        else:
            await run_command(["docker", "build", "--quiet", "--tag", IMAGE, "-"], _DOCKERFILE)
    except (OSError, OperationError) as error:
        remedy = (
            f"install nftables on this machine, or tag an image with python3 and nft as {IMAGE}"
        )
        raise UsageError(f"cannot make the helper image: {error}; {remedy}") from None
    return IMAGE


async def _import_local_programs(nft: str) -> None:
    """Make the image from this machine's Python and `nft`, which needs no registry."""
    python = base_interpreter()
    imports = inspect.getsource(helper_program).rpartition("if __name__")[0]
    modules = (await run_command([python, "-ISc", imports + _LIST_MODULES])).decode().splitlines()
    # Python finds its library by `os.py`, and its extension modules by their directory.
    files = {python, nft, os.__file__, *filter(os.path.isfile, modules)}
    libraries: set[str] = set()
    for file in [python, nft, *(one for one in files if one.endswith(".so"))]:
        libraries.update(re.findall(r"(/.+) \(0x", (await run_command(["ldd", file])).decode()))
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w", dereference=True) as tar:
        for file in sorted(files | libraries):
            tar.add(file, os.path.normpath(file))  # noqa: ASYNC240
        link = tarfile.TarInfo("helper/python3")
        link.type, link.linkname = tarfile.SYMTYPE, python
        tar.addfile(link)
    folders = ":".join(sorted({str(Path(one).parent) for one in libraries}))
    variables = f'ENV PATH="/helper:{Path(nft).parent}" LD_LIBRARY_PATH="{folders}"'
    await run_command(["docker", "import", "--change", variables, "-", IMAGE], archive.getvalue())
