"""Install this checkout into the environment that runs this, as `pip install --editable .` does.

pip would have to install a build backend first, and the demo would begin seconds later.
"""

import shlex
import shutil
import sys
import sysconfig
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# The shell starts Python, since the first line of a script may be neither long nor have spaces.
COMMAND = """\
#!/bin/sh
'''exec' {python} "$0" "$@"
' '''
import sys

from {module} import {function}

if __name__ == "__main__":  # processes that run scenarios import this file
    sys.exit({function}())
"""


def main() -> None:
    """Write the path to the source, the commands, and the metadata that pip and others read."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    name = project["name"]
    packages = Path(sysconfig.get_path("purelib"))
    source = packages / f"{name}.pth"
    source.write_text(f"{ROOT}\n")
    written = [source]
    for command, target in project["scripts"].items():
        module, _, function = target.partition(":")
        path = Path(sysconfig.get_path("scripts")) / command
        python = shlex.quote(sys.executable)
        path.write_text(COMMAND.format(python=python, module=module, function=function))
        path.chmod(0o755)
        written.append(path)
    for older in packages.glob(f"{name}-*.dist-info"):
        shutil.rmtree(older)
    record = packages / f"{name}-{project['version']}.dist-info" / "RECORD"
    record.parent.mkdir()
    metadata = record.with_name("METADATA")
    head = ["Metadata-Version: 2.1", f"Name: {name}", f"Version: {project['version']}"]
    needed = [f"Requires-Dist: {one}" for one in project["dependencies"]]
    metadata.write_text("\n".join([*head, *needed]) + "\n")
    entry_points = record.with_name("entry_points.txt")
    with entry_points.open("w") as file:
        for group, entries in project["entry-points"].items():
            print(f"[{group}]", *(f"{k} = {v}" for k, v in entries.items()), sep="\n", file=file)
    written += [metadata, entry_points, record]
    record.write_text("".join(f"{path},,\n" for path in written))


if __name__ == "__main__":
    main()
