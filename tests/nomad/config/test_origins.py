"""Validation of web origins and the allowed origins setting."""

from pathlib import Path

import pytest

from swimnomad.errors import ConfigError
from swimnomad.nomad.config.load import load_config
from swimnomad.nomad.config.origins import check_origin


@pytest.mark.parametrize(
    "text",
    [
        "*",
        "https://tools.example",
        "https://tools.example:8443",
        "http://127.0.0.1:3000",
        "http://[::1]:3000",
        "chrome-extension://abcdefghijklmnop",
    ],
)
def test_valid_origins_are_accepted(text: str) -> None:
    check_origin(text, "key")


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        ("https://tools.example/", "https://tools.example"),
        ("https://Tools.example:443", "https://tools.example"),
        ("http://tools.example:80/ui?a=b", "http://tools.example"),
        ("http://[::1]:/", "http://[::1]"),
        ("HTTPS://me@tools.example:8443", "https://tools.example:8443"),
        ("tools.example", ""),
        ("null", ""),
        ("", ""),
        ("https://", ""),
        ("https://*.example", ""),
        ("https://tools.example:x", ""),
        ("https://a b", ""),
        ("https://[::1", ""),
    ],
)
def test_invalid_origin_error_suggests_correction(text: str, meant: str) -> None:
    with pytest.raises(ConfigError) as caught:
        check_origin(text, "http.allowed_origins")
    message = str(caught.value)
    assert message.startswith(f"http.allowed_origins contains an invalid origin {text!r}; expected")
    assert message.endswith(f"; did you mean {meant}?" if meant else "for any origin")


def test_allowed_origins_are_loaded_from_file(tmp_path: Path) -> None:
    file = tmp_path / "agent.hcl"
    file.write_text(
        'server { enabled = true }\nhttp { allowed_origins = ["https://a.example", "*"] }\n'
    )
    assert load_config([str(file)]).config.http.allowed_origins == ("https://a.example", "*")
    file.write_text('server { enabled = true }\nhttp { allowed_origins = ["a.example"] }\n')
    with pytest.raises(
        ConfigError, match=rf"^{file}:2: http\.allowed_origins .* origin 'a\.example'"
    ):
        load_config([str(file)])
    file.write_text("server { enabled = true }\n")
    assert load_config([str(file)]).config.http.allowed_origins == ()
