"""Drawing code and styles of the pages for people, one for all of them.

The report of a run puts them into its file, an agent serves them under `/ui/`. They are ordinary
JavaScript modules and a style sheet: nothing is built, and no library draws.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

FOLDER: Final = Path(__file__).parent
COMMON_STYLE: Final = "common.css"
