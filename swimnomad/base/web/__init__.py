"""Drawing code and styles shared by the HTML report and the agent's web page.

Reports embed these files, and agents serve them under `/ui/`. They are plain JavaScript modules
and a style sheet, with no build step and no charting library.
"""

from pathlib import Path
from typing import Final

FOLDER: Final = Path(__file__).parent
COMMON_STYLE: Final = "common.css"
