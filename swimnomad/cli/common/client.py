"""A blocking HTTP client of one agent; every failure says whether anything can have changed."""

from __future__ import annotations

import base64
import hashlib
import re
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple, TypeVar

import httpx
import msgspec

from swimnomad.cli.common.failures import QuestionFailed
from swimnomad.cli.common.https import Trust, explain, make_context
from swimnomad.cli.common.output import harmless_json
from swimnomad.errors import OperationError, SwimnomadError
from swimnomad.live.tls.failures import is_refusal, tls_error_in
from swimnomad.nomad.api.reading import LogFrames, read_answer

BY_DEFAULT = Trust()
CONNECT_TIMEOUT = 5.0
ANSWER_TIMEOUT = 60.0
"""Seconds. Above the longest wait of an agent: a join may try many addresses in turn."""
SILENCE_MAX = 15.0
"""Seconds without a byte of a log, which has a sign of life every second."""
ERROR_CHARACTERS_MAX = 500
CERTAIN = (
    "No cluster leader",
    "No path to region",
    "timed out enqueuing operation",
    "was not found in the Raft configuration",
    "the state was not replaced",
)
"""Parts of texts with status 500 that are said before anything is done."""

Params = Iterable[tuple[str, str]]
T = TypeVar("T")


class AgentAnswer(NamedTuple):
    """What the agent at `origin` said to a question or an order."""

    origin: str
    content: bytes
    to_order: bool

    def read(self, kind: type[T]) -> T:
        """The answer as a value of `kind`; see `read_answer`.

        Raises:
            QuestionFailed: If it is not one; for the answer to an order an `OperationError`, since
                that may have been carried out.
        """
        try:
            return read_answer(self.content, kind)
        except msgspec.DecodeError as error:
            raise self._misunderstood(str(error)) from None

    def text(self) -> str:
        """The JSON, indented by four blanks, otherwise as it came; an empty answer is `{}`.

        Raises:
            QuestionFailed, OperationError: As `read`, if it is not JSON.
        """
        try:
            return harmless_json(msgspec.json.format(self.content or b"{}", indent=4).decode())
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise self._misunderstood(str(error)) from None

    def _misunderstood(self, why: str) -> SwimnomadError:
        text = f"{self.origin} answered what no agent does ({why}): is it one?"
        failed = OperationError(text, may_have_happened=True)
        return failed if self.to_order else QuestionFailed(text)


Answers = Iterator[AgentAnswer | dict[str, object]]
"""What a command yields; see `json_option`."""


class AgentClient:
    """One agent's HTTP API.

    `ask` is for questions (they raise `QuestionFailed`), `order` for what changes something: its
    `OperationError` knows whether the change may have happened all the same.
    """

    def __init__(
        self, address: str, *, token: str = "", region: str = "", trust: Trust = BY_DEFAULT
    ) -> None:
        """Nothing is asked yet.

        Args:
            address: `http://host:port` or `https://host:port`.
            token: For the header X-Nomad-Token.
            region: Where requests are passed on to.
            trust: How to speak TLS; counts for https only.

        Raises:
            UsageError: Files of `trust` cannot be used.
        """
        self.address = address
        url = httpx.URL(address)
        self._name = trust.server_name or url.host
        # What certificate is asked for; httpx knows no other way to name another than the host.
        self._extensions = {"sni_hostname": trust.server_name} if trust.server_name else {}
        self._verify = make_context(trust) if url.scheme == "https" else False
        # No proxy from the environment: an agent is asked directly, most of all on loopback.
        self._http = httpx.Client(
            base_url=address,
            params={"region": region} if region else {},
            headers={"X-Nomad-Token": token} if token else {},
            timeout=httpx.Timeout(ANSWER_TIMEOUT, connect=CONNECT_TIMEOUT),
            trust_env=False,
            verify=self._verify,
        )

    def close(self) -> None:
        """Close the connections."""
        self._http.close()

    def for_many(self, timeout: float) -> httpx.AsyncClient:
        """A client for tasks that ask any number of agents as this one is asked.

        Args:
            timeout: Seconds for an answer.
        """

        async def name_host(request: httpx.Request) -> None:
            request.extensions = {**request.extensions, **self._extensions}

        return httpx.AsyncClient(
            headers=self._http.headers,
            timeout=httpx.Timeout(timeout, connect=min(timeout, CONNECT_TIMEOUT)),
            limits=httpx.Limits(max_connections=None),
            trust_env=False,
            verify=self._verify,
            event_hooks={"request": [name_host]},
        )

    def ask(
        self,
        path: str,
        params: Params = (),
        *,
        accept: Collection[int] = (),
        timeout: float = ANSWER_TIMEOUT,
    ) -> AgentAnswer:
        """GET `path`, from the root, as `/v1/agent/members`.

        Args:
            path: Without the address.
            params: Query parameters, in order; names may repeat.
            accept: Statuses beside 200 whose body is an answer too.
            timeout: Seconds for the agent to answer.

        Raises:
            QuestionFailed: If there was no answer, or an error.
        """
        answer = self._get(path, params, accept, timeout)
        return AgentAnswer(f"{self.address}{path}", answer.content, to_order=False)

    def download(self, path: str, params: Params = ()) -> bytes:
        """GET a file whose checksum stands in the header `Digest`.

        Raises:
            QuestionFailed: If there was no answer, an error, or a file that is not whole.
        """
        answer = self._get(path, params)
        digest = base64.b64encode(hashlib.sha256(answer.content).digest()).decode()
        if answer.headers.get("Digest") != f"sha-256={digest}":
            why = (
                "its checksum does not match" if "Digest" in answer.headers else "it has no Digest"
            )
            raise QuestionFailed(f"{self.address}{path}: the answer is damaged: {why}")
        return answer.content

    def _get(
        self,
        path: str,
        params: Params,
        accept: Collection[int] = (),
        timeout: float = ANSWER_TIMEOUT,
    ) -> httpx.Response:
        try:
            answer = self._http.get(
                path,
                params=[*params],
                extensions=self._extensions,
                timeout=httpx.Timeout(timeout, connect=CONNECT_TIMEOUT),
            )
        except httpx.HTTPError as error:
            raise QuestionFailed(self._unreachable(error)) from error
        if answer.status_code != 200 and answer.status_code not in accept:
            raise QuestionFailed(self._refusal("GET", path, answer))
        return answer

    def log(self, path: str, params: Params) -> Iterator[bytes]:
        """GET a stream of log frames from `path`; their text as it comes, until the agent ends it.

        Raises:
            QuestionFailed: If there is no log, or the agent fell silent.
        """
        timeout = httpx.Timeout(SILENCE_MAX, connect=CONNECT_TIMEOUT)
        try:
            with self._http.stream(
                "GET",
                path,
                params=[*params],
                extensions=self._extensions | {"timeout": timeout.as_dict()},
            ) as answer:
                if answer.status_code != 200:
                    answer.read()
                    raise QuestionFailed(self._refusal("GET", path, answer))
                yield from _log_texts(answer.iter_bytes(), f"{self.address}{path}")
        except httpx.HTTPError as error:
            raise QuestionFailed(self._unreachable(error)) from error

    def order(
        self,
        path: str,
        params: Params = (),
        *,
        method: str = "PUT",
        body: object = None,
        timeout: float = ANSWER_TIMEOUT,
    ) -> AgentAnswer:
        """PUT or DELETE `path`.

        Args:
            path: Without the address.
            params: Query parameters, in order; names may repeat.
            method: PUT or DELETE.
            body: What is sent: bytes as they are, anything else as JSON; None sends nothing.
            timeout: Seconds for the agent to answer.

        Raises:
            OperationError: If the agent did not say that it is done.
        """
        try:
            answer = self._http.request(
                method,
                path,
                params=[*params],
                content=body if isinstance(body, bytes | None) else msgspec.json.encode(body),
                extensions=self._extensions,
                timeout=httpx.Timeout(timeout, connect=CONNECT_TIMEOUT),
            )
        except (httpx.ConnectError, httpx.ConnectTimeout) as error:
            raise OperationError(self._unreachable(error), may_have_happened=False) from error
        except httpx.HTTPError as error:
            # The request may have arrived, unless the agent did not even want to speak TLS with us.
            unknown = not is_refusal(error)
            raise OperationError(self._unreachable(error), may_have_happened=unknown) from error
        if answer.status_code != 200:
            # 4xx and 501 are said before anything is done; other 5xx somewhere on the way.
            unknown = answer.status_code >= 500 and answer.status_code != 501
            refusal = self._refusal(method, path, answer)
            if unknown and any(text in answer.text for text in CERTAIN):
                unknown = False
                refusal += "; nothing was changed"  # which a 500 alone does not tell
            raise OperationError(refusal, may_have_happened=unknown)
        return AgentAnswer(f"{self.address}{path}", answer.content, to_order=True)

    def _unreachable(self, error: httpx.HTTPError) -> str:
        """Why there is no answer, in words."""
        if tls_error_in(error):
            return f"agent at {self.address}: no TLS: {explain(error, self._name)}"
        match error:
            case httpx.ConnectTimeout():
                why = f"no connection within {CONNECT_TIMEOUT:g} s"
            case httpx.TimeoutException():
                why = f"no answer within {ANSWER_TIMEOUT:g} s"
            case httpx.ConnectError():
                why = f"no connection ({error})"
            case _:
                why = f"the connection broke ({one_line(str(error)) or type(error).__name__})"
        return f"agent at {self.address}: {why}; is it running? (set --address or NOMAD_ADDR)"

    def _refusal(self, method: str, path: str, answer: httpx.Response) -> str:
        text = one_line(answer.text)[:ERROR_CHARACTERS_MAX] or answer.reason_phrase
        if answer.headers.get("Content-Type", "").startswith("text/html"):  # agents refuse in words
            text = f"{answer.reason_phrase} by a web page: is it an agent?"
        if answer.status_code == 501:  # Nomad has the same two words for a wrong method
            text += ": this agent does not run the role (server or client) that it takes"
        if answer.status_code == 403 and "allow_faults" in text:
            text += ", or with --allow-faults"
        where = f"agent at {self.address}: {method} {path}"
        return f"{where} was answered {answer.status_code} {text}"


def _log_texts(chunks: Iterable[bytes], origin: str) -> Iterator[bytes]:
    """The texts of a log's frames."""
    frames, has_begun = LogFrames(), False
    for chunk in chunks:
        has_begun = True
        try:
            yield from filter(None, frames.feed(chunk))
        except msgspec.DecodeError as error:
            why = f"{origin} answered what no agent does ({error}): is it one?"
            raise QuestionFailed(why) from None
    if frames.rest:  # what went wrong on the way is written behind the frames
        why = one_line(frames.rest.decode(errors="replace"))
        raise QuestionFailed(f"{origin} ended the log: {why}")
    if not has_begun:  # nor was there a sign of life: so servers refuse a token that they lack
        raise QuestionFailed(f"{origin} has no log for us: is the token a known one?")


def one_line(text: str) -> str:
    """A multi-line error of an agent as one line.

    Nomad lists several causes as `2 errors occurred:` and one line each, marked with TAB and `*`.
    """
    items = re.findall(r"^\t\* (.*)", text, re.MULTILINE)
    return "; ".join(items) or " ".join(text.split())
