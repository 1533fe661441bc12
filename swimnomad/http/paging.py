"""One page of a list, chosen by the query parameters `filter`, `per_page` and `next_token`.

Source: nomad v1.6.0, nomad/state/paginator/paginator.go, Page and next.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import islice
from typing import Any
from urllib.parse import quote, unquote

from swimnomad.http.calls import QueryParameters, read_index
from swimnomad.http.filters import compile_filter
from swimnomad.nomad.failures import RequestFailed

PER_PAGE_MAX = 2**31 - 1


def select_page(
    rows: list[dict[str, Any]], query: QueryParameters, token_of: Callable[[dict[str, Any]], str]
) -> tuple[list[dict[str, Any]], dict[str, str]]:
    """The requested rows, and the header that names the next page if there is one.

    Args:
        rows: The whole list, sorted by token as strings: pad numbers in tokens with zeros.
        query: The request's parameters.
        token_of: A row's token, unique in the list.

    Raises:
        RequestFailed: With status 400, if `filter` or `per_page` is invalid.
    """
    per_page = read_index(query.first("per_page") or "0")
    if per_page is None or per_page > PER_PAGE_MAX:
        raise RequestFailed("Invalid per_page", status=400)
    selected = iter(rows)
    if start := unquote(query.first("next_token"), errors="surrogateescape"):
        # Not a search for an equal token: that row may have been deleted since the last page.
        selected = (row for row in selected if token_of(row) >= start)
    if expression := query.first("filter"):
        selected = filter(compile_filter(expression), selected)
    page = list(islice(selected, per_page or None))
    if (following := next(selected, None)) is None:
        return page, {}
    # Users choose the IDs of jobs, and a header cannot carry every character.
    return page, {"x-nomad-nexttoken": quote(token_of(following), errors="surrogateescape")}
