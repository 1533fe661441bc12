"""A pytest plug-in for a copy that lacks a part: it skips the tests whose scenario needs it."""

import re

import pytest

from swimnomad.errors import ConfigError

NEEDS_MISSING = re.compile(
    r"needs the feature `\w+`|unknown backend 'model'|broadcast: unknown step"
)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call():
    try:
        return (yield)
    except ConfigError as error:
        if NEEDS_MISSING.search(str(error)):
            pytest.skip(str(error))
        raise
