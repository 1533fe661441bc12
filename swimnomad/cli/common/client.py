"""A blocking HTTP client for one agent. Its errors indicate whether a write may have succeeded."""

import base64
import hashlib
import re
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

import httpx
import msgspec

from swimnomad.cli.common.failures import ReadFailed
from swimnomad.cli.common.https import explain
from swimnomad.clusters.trust import Trust, make_context
from swimnomad.errors import OperationError, SwimnomadError
from swimnomad.live.tls.failures import is_refusal, tls_error_in
from swimnomad.nomad.api.reading import LogFrames, read_answer

BY_DEFAULT = Trust()
CONNECT_TIMEOUT = 5.0
ANSWER_TIMEOUT = 60.0
"""Response timeout in seconds, long enough for a join that tries many addresses in turn."""
SILENCE_MAX = 15.0
"""Read timeout in seconds for a log stream. Agents send a heartbeat every second."""
ERROR_CHARACTERS_MAX = 500
CERTAIN = (
    "No cluster leader",
    "No path to region",
    "timed out enqueuing operation",
    "was not found in the Raft configuration",
    "the state was not replaced",
)
"""Fragments of HTTP 500 errors that agents return before making any change."""

Params = Iterable[tuple[str, str]]


class AgentAnswer(NamedTuple):
    """The body of a successful response, with the URL it came from."""

    origin: str
    content: bytes
    is_write: bool

    def read[T](self, kind: type[T]) -> T:
        """Decode the response as `kind`; see `read_answer`.

        Raises:
            ReadFailed: If the response to a read is invalid.
            OperationError: If the response to a write is invalid; the write may have been applied.
        """
        try:
            return read_answer(self.content, kind)
        except msgspec.DecodeError as error:
            raise self._unexpected_response(str(error)) from None

    def text(self) -> str:
        """Return the JSON body indented by four spaces, or `{}` if the body is empty.

        Raises:
            ReadFailed, OperationError: If the body is not JSON; see `read`.
        """
        try:
            return msgspec.json.format(self.content or b"{}", indent=4).decode()
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise self._unexpected_response(str(error)) from None

    def _unexpected_response(self, why: str) -> SwimnomadError:
        text = f"{self.origin}: unexpected response ({why}); is this the address of an agent?"
        failed = OperationError(text, may_have_happened=True)
        return failed if self.is_write else ReadFailed(text)


Answers = Iterator[AgentAnswer | dict[str, object]]
"""The return type of a command that yields its JSON output; see `json_option`."""


class AgentClient:
    """A client for one agent's HTTP API.

    `get` reads, and raises `ReadFailed`. `write` makes a change, and raises `OperationError`,
    which records whether the change may have been applied despite the error.
    """

    def __init__(
        self, address: str, *, token: str = "", region: str = "", trust: Trust = BY_DEFAULT
    ) -> None:
        """Create the client without connecting.

        Args:
            address: `http://host:port` or `https://host:port`.
            token: The ACL token for the X-Nomad-Token header.
            region: The region that requests are forwarded to.
            trust: TLS settings, used only for https.

        Raises:
            UsageError: If a file named in `trust` cannot be used.
        """
        self.address, self.token, self.region, self.trust = address, token, region, trust
        url = httpx.URL(address)
        self.tls_name = trust.server_name or url.host
        # This extension is the only way to make httpx verify a name other than the URL's host.
        self._extensions = {"sni_hostname": trust.server_name} if trust.server_name else {}
        self.tls = make_context(trust) if url.scheme == "https" else False
        # Ignore proxy settings in the environment: agents, often on loopback, are reached directly.
        self._http = httpx.Client(
            base_url=address,
            params={"region": region} if region else {},
            headers={"X-Nomad-Token": token} if token else {},
            timeout=httpx.Timeout(ANSWER_TIMEOUT, connect=CONNECT_TIMEOUT),
            trust_env=False,
            verify=self.tls,
        )

    def close(self) -> None:
        """Close the connections."""
        self._http.close()

    def for_many(self, timeout: float) -> httpx.AsyncClient:
        """Return an async client with the same TLS settings, for any agent. It has no token.

        Args:
            timeout: Response timeout in seconds.
        """

        async def name_host(request: httpx.Request) -> None:
            request.extensions = {**request.extensions, **self._extensions}

        return httpx.AsyncClient(
            timeout=httpx.Timeout(timeout, connect=min(timeout, CONNECT_TIMEOUT)),
            limits=httpx.Limits(max_connections=None),
            trust_env=False,
            verify=self.tls,
            event_hooks={"request": [name_host]},
        )

    def get(
        self,
        path: str,
        params: Params = (),
        *,
        accept: Collection[int] = (),
        timeout: float = ANSWER_TIMEOUT,
    ) -> AgentAnswer:
        """Send a GET request and return the response.

        Args:
            path: An absolute path, such as `/v1/agent/members`.
            params: Query parameters, in order; names may repeat.
            accept: Status codes to treat as success, in addition to 200.
            timeout: Response timeout in seconds.

        Raises:
            ReadFailed: If the agent is unreachable or returns an error.
        """
        answer = self._get(path, params, accept, timeout)
        return AgentAnswer(f"{self.address}{path}", answer.content, is_write=False)

    def download(self, path: str, params: Params = ()) -> bytes:
        """Download a file and verify it against the `Digest` header.

        Raises:
            ReadFailed: If the request fails or the checksum does not match.
        """
        answer = self._get(path, params)
        digest = base64.b64encode(hashlib.sha256(answer.content).digest()).decode()
        if answer.headers.get("Digest") != f"sha-256={digest}":
            why = "checksum mismatch" if "Digest" in answer.headers else "no Digest header"
            raise ReadFailed(f"{self.address}{path}: corrupt download: {why}")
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
            raise ReadFailed(self._unreachable(error)) from error
        if answer.status_code != 200 and answer.status_code not in accept:
            raise ReadFailed(self._refusal("GET", path, answer))
        return answer

    def log(self, path: str, params: Params) -> Iterator[bytes]:
        """Yield the text of a log stream as it arrives, until the agent closes the stream.

        Raises:
            ReadFailed: If the request fails or the stream times out.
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
                    raise ReadFailed(self._refusal("GET", path, answer))
                yield from _log_texts(answer.iter_bytes(), f"{self.address}{path}")
        except httpx.HTTPError as error:
            raise ReadFailed(self._unreachable(error)) from error

    def write(
        self,
        path: str,
        params: Params = (),
        *,
        method: str = "PUT",
        body: object = None,
        timeout: float = ANSWER_TIMEOUT,
    ) -> AgentAnswer:
        """Send a PUT or DELETE request and return the response.

        Args:
            path: An absolute path, such as `/v1/agent/join`.
            params: Query parameters, in order; names may repeat.
            method: PUT or DELETE.
            body: Bytes to send unchanged, a value to send as JSON, or None for no body.
            timeout: Response timeout in seconds.

        Raises:
            OperationError: If the agent does not confirm the change.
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
            # The request may have arrived, unless the agent rejected the TLS handshake.
            unknown = not is_refusal(error)
            raise OperationError(self._unreachable(error), may_have_happened=unknown) from error
        if answer.status_code != 200:
            # Agents return 4xx and 501 before making a change; other 5xx errors can come midway.
            unknown = answer.status_code >= 500 and answer.status_code != 501
            refusal = self._refusal(method, path, answer)
            if unknown and any(text in answer.text for text in CERTAIN):
                unknown = False
                refusal += "; nothing was changed"  # The status code alone does not imply this.
            raise OperationError(refusal, may_have_happened=unknown)
        return AgentAnswer(f"{self.address}{path}", answer.content, is_write=True)

    def _unreachable(self, error: httpx.HTTPError) -> str:
        """Return the error message for a request that got no response."""
        if tls_error_in(error):
            return f"agent at {self.address}: TLS failed: {explain(error, self.tls_name)}"
        match error:
            case httpx.ConnectTimeout():
                why = f"connection timed out after {CONNECT_TIMEOUT:g} s"
            case httpx.TimeoutException():
                why = f"no response within {ANSWER_TIMEOUT:g} s"
            case httpx.ConnectError():
                why = f"cannot connect ({error})"
            case _:
                why = f"connection lost ({one_line(str(error)) or type(error).__name__})"
        return f"agent at {self.address}: {why}; is it running? (set --address or NOMAD_ADDR)"

    def _refusal(self, method: str, path: str, answer: httpx.Response) -> str:
        text = one_line(answer.text)[:ERROR_CHARACTERS_MAX] or answer.reason_phrase
        if answer.headers.get("Content-Type", "").startswith("text/html"):  # Agents use plain text.
            text = f"{answer.reason_phrase} (HTML response); is this the address of an agent?"
        if answer.status_code == 501:  # Nomad uses the same text for a wrong HTTP method.
            text += ": this agent is not running in the required mode (server or client)"
        if answer.status_code == 403 and "allow_faults" in text:
            text += ", or with --allow-faults"
        where = f"agent at {self.address}: {method} {path}"
        return f"{where} returned {answer.status_code} {text}"


def _log_texts(chunks: Iterable[bytes], origin: str) -> Iterator[bytes]:
    """Yield the text of each frame in a log stream."""
    frames, has_data = LogFrames(), False
    for chunk in chunks:
        has_data = True
        try:
            yield from filter(None, frames.feed(chunk))
        except msgspec.DecodeError as error:
            why = f"{origin}: unexpected response ({error}); is this the address of an agent?"
            raise ReadFailed(why) from None
    if frames.rest:  # Agents append a mid-stream error as plain text after the last frame.
        why = one_line(frames.rest.decode(errors="replace"))
        raise ReadFailed(f"{origin} closed the log stream: {why}")
    if not has_data:  # Servers reject an unknown token by closing without even a heartbeat.
        raise ReadFailed(f"{origin} returned an empty log stream; is the token valid?")


def one_line(text: str) -> str:
    """Collapse an agent's multi-line error message into one line.

    Nomad formats multiple errors as `2 errors occurred:`, followed by a bulleted line for each.
    """
    items = re.findall(r"^\t\* (.*)", text, re.MULTILINE)
    return "; ".join(items) or " ".join(text.split())
