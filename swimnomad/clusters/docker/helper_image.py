"""Finds or makes the image of helper containers, which needs only `python3` and `nft`."""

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
from swimnomad.clusters.docker import engine, helper_program
from swimnomad.errors import OperationError, UsageError

IMAGE = "swimnomad-helper"
_DOCKERFILE = b"""\
FROM python:3.15-slim-trixie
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
    for image in (IMAGE, engine.agent_image()):
        if await engine.has_image(image):
            return image
    logger.warning("note: making the image %s, which is needed once", IMAGE)
    nft = shutil.which("nft") or shutil.which("nft", path="/usr/sbin:/sbin")
    is_same_platform = await engine.platform() == (sys.platform, platform.machine())
    try:
        if nft and is_same_platform:
            await _import_local_programs(nft)
        else:
            await engine.build_image(IMAGE, _DOCKERFILE)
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
    listing = await engine.run_command([python, "-ISc", imports + _LIST_MODULES])
    modules = listing.decode().splitlines()
    # Python finds its library by `os.py`, and its extension modules by their directory.
    files = {python, nft, os.__file__, *filter(os.path.isfile, modules)}
    libraries: set[str] = set()
    for file in [python, nft, *(path for path in files if path.endswith(".so"))]:
        dependencies = await engine.run_command(["ldd", file])
        libraries.update(re.findall(r"(/.+) \(0x", dependencies.decode()))
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w", dereference=True) as tar:
        for file in sorted(files | libraries):
            tar.add(file, os.path.normpath(file))  # noqa: ASYNC240
        link = tarfile.TarInfo("helper/python3")
        link.type, link.linkname = tarfile.SYMTYPE, python
        tar.addfile(link)
    directories = ":".join(sorted({str(Path(library).parent) for library in libraries}))
    variables = f'ENV PATH="/helper:{Path(nft).parent}" LD_LIBRARY_PATH="{directories}"'
    await engine.import_image(IMAGE, archive.getvalue(), variables)
