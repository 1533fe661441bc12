"""Templates give the same output as go-sockaddr on the same host."""

from swimnomad.nomad.config.sockaddr.evaluate import evaluate
from swimnomad.nomad.config.sockaddr.rfcs import KNOWN, blocks_of
from swimnomad.nomad.config.sockaddr.syntax import TemplateError
from tests.nomad.config.sockaddr.hosts import HOSTS, RECORDED

ONLY_IN_THE_MANUAL = ('offset "-2"', "{{ Attr ", "| reverse}}", "($ip | len) gt 0")
"""Templates from go-sockaddr's docs and tests that fail with newer Go versions."""
ONLY_THERE = ("{{ 'a' }}",)
"""go-sockaddr prints the code point; we report an error that explains string quoting."""


def test_template_output_matches_go_sockaddr() -> None:
    differ = []
    for template, *answers in RECORDED["answers"]:
        if any(text in template for text in (*ONLY_IN_THE_MANUAL, *ONLY_THERE)):
            continue
        for (name, host), answer in zip(HOSTS.items(), answers, strict=True):
            try:
                found: object = evaluate(template, host)
            except TemplateError as error:
                found = None if isinstance(answer, dict) else str(error)
            if found != (None if isinstance(answer, dict) else answer):
                differ.append(f"{template} on {name}: {found!r} instead of {answer!r}")
    assert not differ, "\n".join(differ)


def test_rfc_address_blocks_match_go_sockaddr() -> None:
    recorded = {int(number): blocks for number, blocks in RECORDED["rfcs"].items()}
    assert set(KNOWN) == set(recorded)
    for number, blocks in recorded.items():
        found = [
            f"{block.network_address.packed.hex()}/{block.prefixlen}" for block in blocks_of(number)
        ]
        assert sorted(found) == sorted(blocks), number
