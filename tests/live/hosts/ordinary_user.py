"""Runs Python as an unprivileged user, even when the tests run as root."""

import os
import shutil
import subprocess
import sys
import sysconfig
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

ROOT = Path(__file__).resolve().parents[3]
NOBODY = 65534
DROP = [shutil.which("setpriv"), f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]


class OrdinaryUser:
    """A user without capabilities, whose PATH has no `sbin` directory.

    The checkout may be in a directory that only root can enter. For root, the code and its
    dependencies are therefore bind-mounted into `home`, in a private mount namespace.
    """

    def __init__(self, home):
        self.home = home
        self._prefix, self._python, imports = [], sys.executable, [ROOT]
        if os.geteuid() == 0:
            sources = {name: ROOT / name for name in ("swimnomad", "scenarios", "tests")}
            sources["site"] = sysconfig.get_path("purelib")
            for name, source in sources.items():
                (home / name).mkdir()
                script = 'mount --bind -o ro "$1" "$2" && shift 2 && exec "$@"'
                self._prefix += ["sh", "-c", script, "sh", source, home / name]
            self._prefix = ["unshare", "--mount", *self._prefix, *DROP]
            self._python, imports = _readable_python(), [home, home / "site"]
            os.chown(home, NOBODY, NOBODY)
        path = [one for one in os.get_exec_path() if not one.endswith("sbin")]
        self._environment = [f"HOME={home}", f"TMPDIR={home}", f"PATH={os.pathsep.join(path)}"]
        self._environment.append(f"PYTHONPATH={os.pathsep.join(map(str, imports))}")

    def python(self, *arguments):
        """Return a command line that runs Python as this user."""
        env = ["env", "-i", f"--chdir={self.home}", *self._environment]
        return [*self._prefix, *env, self._python, *arguments]


@contextmanager
def ordinary_user():
    with TemporaryDirectory() as home:  # pytest creates tmp_path with mode 0700.
        yield OrdinaryUser(Path(home))


def _readable_python():
    """Find a same-version Python that the user can run; root's may be in root's home."""
    check = f"import sys; sys.exit(sys.version_info[:2] != {sys.version_info[:2]})"
    for python in (os.path.realpath(sys.executable), "/usr/bin/python3"):
        if subprocess.run([*DROP, "env", python, "-c", check], capture_output=True).returncode == 0:
            return python
    raise AssertionError("no Python of this version can be run by the user nobody")
