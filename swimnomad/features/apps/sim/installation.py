"""Distinguishes the user's own code from the standard library and installed packages."""

import os
import site
import sysconfig

_DIRECTORIES = (
    *(sysconfig.get_path(name) for name in ("stdlib", "platstdlib", "purelib", "platlib")),
    *site.getsitepackages(),
    site.getusersitepackages(),
    os.path.dirname(os.__file__),
)
_PREFIXES = ("<frozen ", *(os.path.join(directory, "") for directory in _DIRECTORIES))


def is_installed(path: str) -> bool:
    """Return whether a file belongs to Python or to a package that is not editable."""
    return path.startswith(_PREFIXES)
