"""Tells the address of an HTTP API from a path, in the forms that people type.

Every command imports this, so it must stay light.
"""

import os
import re

HOST_AND_PORT = re.compile(
    r"""(?P<host> \[[\da-f:.]+\] | [\w.-]+ ) :\d{1,5} (?![^/,?#\s])
      | \d{1,3} (?:\.\d{1,3}){3} (?![^,\s])  # An IP address whose port was forgotten.
    """,
    re.VERBOSE | re.IGNORECASE,
)
"""The start of an address without a scheme."""
_CREDENTIALS = re.compile(r"[\w.-]{2,}:.*@")
"""The start of `USER:PASSWORD@HOST`. A single letter is a drive on Windows."""


def is_url(text: str) -> bool:
    """Return whether a text starts with the scheme of an HTTP API, in any case."""
    return text.lower().startswith(("http://", "https://"))


def is_api_address(text: str) -> bool:
    """Return whether a text is a URL, or is `HOST:PORT` and no existing file."""
    if is_url(text):
        return True
    if os.path.lexists(text):
        return False
    found = HOST_AND_PORT.match(text)
    if found and found["host"] and os.path.isfile(found["host"]):  # FILE:LINE, as in a finding
        return False
    credentials = _CREDENTIALS.match(text)
    return bool(found or (credentials and HOST_AND_PORT.match(text, credentials.end())))
