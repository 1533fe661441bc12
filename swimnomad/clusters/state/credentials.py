"""Tokens and TLS settings, from the environment variables that a product's own command reads."""

import base64
import os
import re
import ssl
from functools import cached_property
from pathlib import Path

from swimnomad.base.texts import decode_text, read_file
from swimnomad.base.values import REDACTED
from swimnomad.clusters.trust import Trust, make_context
from swimnomad.errors import UsageError
from swimnomad.products.catalog import PRODUCTS
from swimnomad.products.product import Product

_TOKEN_BYTES_MAX = 65_536
_PASSWORD_LENGTH_MIN = 4
"""A shorter password is masked only with its user name, since it also occurs inside other words."""
_ESCAPE = r"&#?\w{1,8};|%[\da-fA-F]{2}|\\u[\da-fA-F]{4}|\\."
"""One character as HTML, a URL or JSON escapes it."""
_TRUE, _FALSE = ("1", "t", "true"), ("0", "f", "false")
"""The spellings that Go's `strconv.ParseBool` accepts, in lower case."""


def addresses_in_environment() -> dict[str, str]:
    """Return the URL in each address variable that is set, such as `NOMAD_ADDR`, by variable."""
    urls = {}
    for variables in (product.api.variables for product in PRODUCTS if product.api):
        if address := _value(variables.address):
            scheme = "https" if _value(variables.use_tls).lower() in _TRUE else "http"
            urls[variables.address] = address if "://" in address else f"{scheme}://{address}"
    return urls


def password_variables() -> list[str]:
    """Return the names of the variables for basic authentication, such as `NOMAD_HTTP_AUTH`."""
    names = {product.api.variables.basic_auth for product in PRODUCTS if product.api}
    return sorted(names - {""})


class Credentials:
    """A product's credentials. Properties raise `UsageError` if a variable cannot be used."""

    def __init__(self, product: Product) -> None:
        assert product.api is not None
        self._variables = variables = product.api.variables
        self.token_variable, self._token_header = product.joining.token or ("", "")
        self.names = Trust(
            variables.ca_cert,
            variables.client_cert,
            variables.client_key,
            server_name=variables.server_name,
            ca_path=variables.ca_path,
        )
        self.trust = Trust(
            _value(variables.ca_cert),
            _value(variables.client_cert),
            _value(variables.client_key),
            _value(variables.skip_verify).lower() in _TRUE
            or _value(variables.verify).lower() in _FALSE,
            _value(variables.server_name),
            _value(variables.ca_path),
        )

    @cached_property
    def context(self) -> ssl.SSLContext:
        """The TLS context."""
        return make_context(self.trust, self.names)

    @cached_property
    def basic_auth(self) -> dict[str, str]:
        """The header for a proxy in front of the API, if there is a password."""
        if not (value := _value(self._variables.basic_auth)):
            return {}
        encoded = base64.b64encode(os.fsencode(value if ":" in value else f"{value}:"))
        return {"Authorization": f"Basic {encoded.decode()}"}

    @cached_property
    def token(self) -> str:
        """The ACL token, or an empty string."""
        source, token = self.token_variable, _value(self.token_variable)
        if not token and (file := _value(self._variables.token_file)):
            source, token = file, decode_text(read_file(Path(file), _TOKEN_BYTES_MAX), file).strip()
        if not (token.isascii() and token.isprintable()):
            raise UsageError(f"{source}: expected a token of printable ASCII characters")
        return token

    @property
    def headers(self) -> dict[str, str]:
        """All secret headers."""
        return {**self.basic_auth, **({self._token_header: self.token} if self.token else {})}

    def masked(self, text: str) -> str:
        """Return a reply's text without the token and the password, even if they are escaped."""
        login = _value(self._variables.basic_auth)
        password = login.partition(":")[2]
        secrets = [
            self.basic_auth.get("Authorization", "").removeprefix("Basic ").rstrip("="),
            self.token,
            login if password else "",
            password if len(password) >= _PASSWORD_LENGTH_MIN else "",
        ]
        for secret in sorted(filter(None, secrets), key=len, reverse=True):
            text = re.sub("".join(map(_spellings, secret)), REDACTED, text)
        return text


def _spellings(character: str) -> str:
    """Return a regular expression for a character of a secret, as an error page may quote it."""
    if character.isascii() and character.isalnum():
        return character
    return f"(?:{_ESCAPE}|{re.escape(character)})"


def _value(variable: str) -> str:
    return os.environ.get(variable, "").strip() if variable else ""
