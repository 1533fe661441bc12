"""The environment variables whose values may be shown. Any other variable may hold a secret."""

import re
from collections.abc import Mapping

from swimnomad.base.redaction import redact
from swimnomad.base.values import REDACTED

_NAMES = frozenset(
    """
    HOME HOSTNAME LANG LANGUAGE LC_ALL LC_CTYPE LOGNAME OLDPWD PATH PWD SHELL SHLVL TERM TMPDIR TZ
    USER INVOCATION_ID JOURNAL_STREAM XDG_CACHE_HOME XDG_RUNTIME_DIR XDG_STATE_HOME
    GODEBUG GOGC GOMAXPROCS GOMEMLIMIT PYTHONHASHSEED PYTHONPATH PYTHONUNBUFFERED PYTHON_VERSION
    VIRTUAL_ENV LOG_LEVEL RUST_LOG PORT NOMAD_NAMESPACE NOMAD_REGION
    """.split()  # noqa: SIM905 - a list would take a line for each name
)
"""Variables of the shell, of systemd and of runtimes, whose meaning is fixed."""
_PROGRAM_VALUE = re.compile(
    r"""\d{0,3} | (?i:true|false|yes|no|on|off)
      | (?:\{\w+\}[,:]?)+ \d{0,5}                                   # placeholders, and a port
      | \{data\} [\w/.-]*                                           # a file of the node
      | [a-z]+:// (?:\{\w+\}|[\w-]+) : (?:\d{1,5}|\{port\}) (?:/\d?)?  # a port of a node""",
    re.VERBOSE,
)
"""The values in a program's `env` that have no room for a secret."""


def masked_environment(variables: Mapping[str, str]) -> dict[str, str]:
    """Return a process's environment with the values of only the harmless names."""
    return {
        name: redact(value) if name in _NAMES else REDACTED for name, value in variables.items()
    }


def is_harmless_for_program(name: str, value: str) -> bool:
    """Return whether a variable of a program's `env` may be saved as it is."""
    return redact(value) == value if name in _NAMES else bool(_PROGRAM_VALUE.fullmatch(value))
