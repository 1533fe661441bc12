"""Write docs/openapi.json, the description of the HTTP API; `--check` fails if it is stale."""

import json
import sys
from pathlib import Path

from swimnomad.live.http.openapi import describe_api
from swimnomad.live.http.routes import ENDPOINTS

FILE = Path(__file__).resolve().parent.parent / "docs" / "openapi.json"


def main() -> int:
    """Renew or check the file; exit status 1 if it is stale."""
    text = json.dumps(describe_api(ENDPOINTS), indent=1) + "\n"
    if "--check" not in sys.argv[1:]:
        FILE.write_text(text)
    elif not FILE.exists() or FILE.read_text() != text:
        print(f"{FILE.name} is stale: run `make generate`")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
