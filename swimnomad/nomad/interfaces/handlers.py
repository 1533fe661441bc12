"""Types of the tables that map each request class to its handler."""

from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.interfaces.node_links import NodeLink

Handlers = Mapping[type[Request[Any]], Callable[[Any], Awaitable[object]]]
"""Handlers that take only the request."""

LinkHandlers = Mapping[type[Request[Any]], Callable[[Any, NodeLink | None], Awaitable[object]]]
"""Handlers that take the request and its connection."""
