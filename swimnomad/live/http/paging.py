"""List pagination with the `filter`, `per_page`, `next_token` and `reverse` parameters.

Source: nomad v1.6.0, nomad/state/paginator/paginator.go, Page and next.
"""

import operator
from collections.abc import Callable, Mapping, Sequence
from typing import Any
from urllib.parse import quote, unquote

from swimnomad.base.incremental import Incremental, sort
from swimnomad.live.http.calls import QueryParameters, read_index
from swimnomad.live.http.filters import compile_filter
from swimnomad.nomad.interfaces.failures import RequestFailed

PER_PAGE_MAX = 2**31 - 1


def select_page[Row](
    rows: Sequence[Row],
    query: QueryParameters,
    token_of: Callable[[Row], str],
    show: Callable[[Row], Mapping[str, Any]],
) -> Incremental[tuple[list[Row], dict[str, str]]]:
    """Return the requested rows in token order, and the header that names the next page, if any.

    Args:
        rows: The whole list.
        query: The request's parameters.
        token_of: Returns a row's token, which is unique in the list.
        show: Converts a row to the JSON object that filters see.

    Raises:
        RequestFailed: With status 400, if `filter` or `per_page` is invalid.
    """
    per_page = read_index(query.first("per_page") or "0")
    if per_page is None or per_page > PER_PAGE_MAX:
        raise RequestFailed("Invalid per_page", status=400)
    start = unquote(query.first("next_token"), errors="surrogateescape")
    matches = compile_filter(expression) if (expression := query.first("filter")) else None
    page: list[Row] = []
    ordered = yield from sort(rows, token_of)
    is_before = operator.gt if query.reverse and start else operator.lt
    for row in reversed(ordered) if query.reverse else ordered:
        yield
        # Compare by order, not equality: the token's row may have been deleted since.
        if is_before(token_of(row), start) or (matches and not matches(show(row))):
            continue
        if per_page and len(page) == per_page:
            # Users choose the IDs of jobs, and a header cannot carry every character.
            return page, {"x-nomad-nexttoken": quote(token_of(row), errors="surrogateescape")}
        page.append(row)
    return page, {}
