"""Finds the configuration files that a Compose file gives to a product's containers."""

import re
from collections.abc import Sequence
from pathlib import PurePosixPath

from swimnomad.products.configuration.documents import ConfigDocument, ConfigEntry
from swimnomad.products.configuration.values import flag_values
from swimnomad.products.layout import ConfigLayout
from swimnomad.products.product import Product

_LIKE_CONFIGURATION = re.compile(r"\.(?:hcl|json|ya?ml|d)/?$|conf")
_VOLUME_KEYS = (("volumes",), ("volumes", "target"))
_FILE_KEYS = (("configs",), ("configs", "source"), ("env_file",), ("env_file", "path"))
_INLINE_CONFIG = ("configs", "content")


def unread_mounts(product: Product, layout: ConfigLayout, document: ConfigDocument) -> list[str]:
    """Return a note for each other file that may have settings of the product's services.

    The files are not read, because the services may have different ones.
    """
    read = [PurePosixPath(path) for path in flag_values(document, product.joining.config_at)]
    inline = {entry.path[1] for entry in document.entries if entry.path[::2] == _INLINE_CONFIG}
    lines: dict[str, int] = {}
    for entry in _service_entries(document, layout):
        if entry.path[2:] in _FILE_KEYS and entry.value not in inline:
            lines.setdefault(entry.value, entry.line)
        elif entry.path[2:] in _VOLUME_KEYS and product.joining.config_at:
            source, _, rest = entry.value.partition(":/")
            if _is_configuration(f"/{rest.partition(':')[0]}" if rest else source, read):
                lines.setdefault(source, entry.line)
    return [
        f"{document.path}:{line}: did not read {name}, which may hold settings."
        for name, line in lines.items()
    ]


def _service_entries(document: ConfigDocument, layout: ConfigLayout) -> list[ConfigEntry]:
    """Return the entries of the services whose image is the product's, or else of all services."""
    entries = [one for one in document.entries if one.path[:1] == ("services",) and one.path[2:]]
    images = (entry for entry in entries if entry.path[2:] == ("image",))
    own = {one.path[1] for one in images if any(name in one.value for name in layout.programs)}
    return [entry for entry in entries if entry.path[1] in own or not own]


def _is_configuration(target: str, read: Sequence[PurePosixPath]) -> bool:
    """Return whether a path in a container overlaps one of `read`, or has a typical name."""
    path = PurePosixPath(target)
    overlaps = any(path.is_relative_to(one) or one.is_relative_to(path) for one in read)
    return overlaps or bool(_LIKE_CONFIGURATION.search(target))
