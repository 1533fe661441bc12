"""docs/reference/addresses.md has correct examples and covers the whole template language."""

import re
from pathlib import Path

from swimnomad.nomad.config.load import load_config
from swimnomad.nomad.config.sockaddr.attributes import NAMES
from swimnomad.nomad.config.sockaddr.builtins import BUILTINS
from swimnomad.nomad.config.sockaddr.evaluate import evaluate
from swimnomad.nomad.config.sockaddr.filters import CRITERIA
from swimnomad.nomad.config.sockaddr.functions import functions_of
from swimnomad.nomad.config.sockaddr.order import KEYS
from tests.nomad.config.sockaddr.hosts import SERVER

PAGE = (Path(__file__).parents[3] / "docs" / "reference" / "addresses.md").read_text()


def test_documented_examples_give_documented_output() -> None:
    (block,) = re.findall("```text\n(.*?)```", PAGE, re.DOTALL)
    examples = [re.split(r"(?<=\}\}) +(?=\S+$)", line) for line in block.splitlines()]
    assert len(examples) >= 10
    assert [(text, evaluate(text, SERVER)) for text, _ in examples] == [(t, g) for t, g in examples]


def test_documented_configurations_load(tmp_path: Path) -> None:
    blocks = re.findall("```hcl\n(.*?)```", PAGE, re.DOTALL)
    assert len(blocks) == 2
    for block in blocks:
        file = tmp_path / "agent.hcl"
        file.write_text(f"server {{ enabled = true }}\n{block}")
        config = load_config([str(file)], read_interfaces=lambda: SERVER).config
        assert config.advertised("rpc").host == "10.20.0.5"


def test_page_shows_the_example_host() -> None:
    for address in SERVER.addresses:
        row = next(line for line in PAGE.splitlines() if f"| {address.interface.name} |" in line)
        assert str(address.ip) in row
        is_default = address.interface.name == SERVER.default_interface
        assert ("default route" in row) == is_default
        assert ("down" in row) == ("up" not in address.interface.flags)


def test_page_covers_entire_template_language() -> None:
    words = set(re.findall(r"`([\w-]+)[` ]", PAGE))
    known = {*functions_of(SERVER), *BUILTINS, *CRITERIA, *KEYS, *NAMES}
    assert known - {"flag", "rfcs"} <= words
