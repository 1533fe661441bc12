"""Make this process look like macOS or Windows to swimnomad; see `tests/platforms/conftest.py`.

Python imports this file at start-up, so child processes are disguised too. The standard library
and the dependencies keep their Linux implementations, which is all that can run here.
"""

import builtins
import errno
import io
import json
import os
import re
import sys
import types

with open(os.environ["DISGUISE"], encoding="utf-8") as _file:
    _DISGUISE = json.load(_file)
PLATFORM, MISSING = _DISGUISE["platform"], _DISGUISE["missing"]
IS_WINDOWS = PLATFORM == "win32"
ABSENT = ("/proc", "/sys", "/dev") if IS_WINDOWS else ("/proc", "/sys")
REJECTED_NAME = re.compile(r'[<>:"|?*\0-\x1f]|[ .]$|^(con|prn|aux|nul|com\d|lpt\d)(\.|$)', re.I)
REPLACED = {"sys": {"platform": PLATFORM}, "os": {"name": "nt" if IS_WINDOWS else "posix"}}
if not IS_WINDOWS:
    REPLACED["os"]["uname"] = lambda: os.uname_result(("Darwin", *os.uname()[1:]))
real_import, real_open, real_stat = builtins.__import__, io.open, os.stat
masks = {}


def is_ours(name):
    return name.partition(".")[0] == "swimnomad"


def called_by_us():
    """Return whether the nearest caller outside the standard library is swimnomad."""
    frame = sys._getframe()
    while frame is not None:
        name = frame.f_globals.get("__name__", "")
        if name.startswith(("importlib", "_frozen")):
            return False
        if name != __name__ and name.partition(".")[0] not in sys.stdlib_module_names:
            return is_ours(name)
        frame = frame.f_back
    return False


class Mask(types.ModuleType):
    def __getattr__(self, name):
        module = self.__name__
        if name in (MISSING.get(module) or ()):
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        return REPLACED.get(module, {}).get(name) or getattr(sys.modules[module], name)


def masked_import(name, globals=None, locals=None, fromlist=(), level=0):  # noqa: A002
    module = real_import(name, globals, locals, fromlist, level)
    if name not in MISSING or not is_ours((globals or {}).get("__name__", "")):
        return module
    if MISSING[name] is None:
        raise ModuleNotFoundError(f"No module named {name!r}", name=name)
    # `from os import x` falls back to the real module if its name is unchanged, so check it here.
    if absent := set(fromlist or ()) & set(MISSING[name]):
        raise ImportError(f"cannot import name {absent.pop()!r} from {name!r}")
    return masks.setdefault(name, Mask(name)) if module.__name__ == name else module


def check_path(path):
    if not isinstance(path, int) and called_by_us():
        text = os.fsdecode(path)
        if text != os.devnull and any(f"{text}/".startswith(f"{one}/") for one in ABSENT):
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), text)


def masked_stat(path, *arguments, **options):
    check_path(path)
    return real_stat(path, *arguments, **options)


def windows_open(file, mode="r", buffering=-1, encoding=None, errors=None, newline=None, **rest):
    if "b" not in mode and called_by_us():
        encoding = "cp1252" if encoding in (None, "locale") else encoding
        newline = "\r\n" if newline is None and "r" not in mode else newline
    return real_open(file, mode, buffering, encoding, errors, newline, **rest)


def is_open(path):
    for descriptor in os.listdir("/proc/self/fd"):
        try:
            if os.readlink(f"/proc/self/fd/{descriptor}") == os.path.abspath(path):
                return True
        except OSError:
            pass
    return False


def check_windows_file(event, arguments):
    paths = arguments[:2] if event == "os.rename" else arguments[:1]
    for path in (os.fsdecode(one) for one in paths if not isinstance(one, int)):
        name = os.path.basename(path)
        if name not in (".", "..") and REJECTED_NAME.search(name):
            raise OSError(errno.EINVAL, os.strerror(errno.EINVAL), path)
        is_refused = os.path.isdir(path) if event == "open" else is_open(path)
        if is_refused and event != "os.mkdir" and not is_tree_removal():
            raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), path)


def is_tree_removal():
    """Return whether `shutil.rmtree` is opening a directory, which it does only on Unix."""
    return sys._getframe(3).f_globals["__name__"] == "shutil"


def audit(event, arguments):
    if event == "open":
        check_path(arguments[0])
    if IS_WINDOWS:
        if event in ("open", "os.mkdir", "os.rename", "os.remove") and called_by_us():
            check_windows_file(event, arguments)
    elif event in ("socket.bind", "socket.connect", "socket.sendto"):
        host = arguments[1][0] if isinstance(arguments[1], tuple) else ""
        if host.startswith("127.") and host != "127.0.0.1":
            raise OSError(errno.EADDRNOTAVAIL, os.strerror(errno.EADDRNOTAVAIL))


builtins.__import__ = masked_import
os.stat = masked_stat
sys.addaudithook(audit)
if IS_WINDOWS:
    builtins.open = io.open = windows_open
    for _stream in (sys.stdin, sys.stdout, sys.stderr):
        _stream.reconfigure(
            encoding="cp1252", errors=_stream.errors.replace("surrogateescape", "strict")
        )
