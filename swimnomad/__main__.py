"""`python -m swimnomad`: the same as the `swimnomad` program."""

import os
import sys

if __name__ == "__main__":
    # `-m` puts the current directory on the import path, and worker processes would inherit it.
    if not sys.flags.safe_path and sys.path[0] != os.path.dirname(os.path.dirname(__file__)):
        del sys.path[0]

    from swimnomad.cli import main

    sys.exit(main())
