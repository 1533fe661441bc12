"""The directory for files that can be computed again."""

import os
from pathlib import Path


def cache_directory() -> Path:
    """Return swimnomad's directory in the user's cache. It may not exist yet."""
    return Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")) / "swimnomad"
