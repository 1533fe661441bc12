"""Error messages and resource limits of address templates."""

from contextlib import suppress
from ipaddress import ip_interface

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.nomad.config.sockaddr.builtins import BUILTINS
from swimnomad.nomad.config.sockaddr.evaluate import evaluate
from swimnomad.nomad.config.sockaddr.functions import functions_of
from swimnomad.nomad.config.sockaddr.host import HostAddresses, IfAddr, Interface
from swimnomad.nomad.config.sockaddr.syntax import TemplateError
from tests.nomad.config.sockaddr.hosts import SERVER


def problem(template: str, host: HostAddresses = SERVER) -> str:
    with pytest.raises(TemplateError) as caught:
        evaluate(template, host)
    return str(caught.value)


@pytest.mark.parametrize(
    ("template", "expected"),
    [
        ("{{ GetPrivateIP", "character 1: unclosed action: }} is missing"),
        ('{{ GetInterfaceIP "eth0 }}', "character 19: unterminated quoted string"),
        ("{{ GetInterfaceIP `eth0 }}", "character 19: unterminated raw quoted string"),
        ("{{ GetInterfaceIP 'eth0' }}", "character 19: unexpected '; use double"),
        ("{{ GetInterfaceIP eth0 }}", 'character 19: function "eth0" not defined'),
        (r'{{ GetInterfaceIP "eth\d" }}', r"character 23: invalid escape \d in a quoted string"),
        ("{{ GetPrivateIp }}", 'character 4: function "GetPrivateIp" not defined; did you mean \''),
        (
            "{{ GetInterfaceIP }}",
            "character 4: wrong number of args for GetInterfaceIP: want 1 got",
        ),
        ("\n{{ if true }}\n  {{ 1 }}", "line 2, character 4: {{if}} has no {{end}}"),
        ("{{ if false }}{{ $x }}{{ end }}", 'character 18: undefined variable "$x"'),
        ("{{ with $x := 1 }}{{ end }}{{ $x }}", 'character 31: undefined variable "$x"'),
        ("{{ if false }}{{ nope }}{{ end }}", 'character 18: function "nope" not defined'),
        ("{{ . |\n  inclde `name` `lo` }}", 'line 2, character 3: function "inclde" not defined'),
        ("{{ 08 }}", "character 4: bad number syntax: 08"),
        ("{{ 1" + "0" * 5000 + " }}", "character 4: bad number syntax: 10000000000000000000"),
        ("{{ 9223372036854775808 }}", "character 4: 9223372036854775808 overflows int"),
        ("{{ . ; }}", "character 6: unexpected ';' in action"),
        (
            '{{ . | include "nme" "lo" }}',
            'character 8: include: invalid include selector "nme"; ex',
        ),
        ('{{ . | include "flag" "ip" }}', 'character 8: include: unknown interface flag: "ip"; ex'),
        (
            '{{ . | include "rfc" "1" }}',
            "character 8: include: unsupported RFC 1; expected one of 919, ",
        ),
        ('{{ . | include "name" "(" }}', 'character 8: include: unable to compile name regexp "("'),
        (
            '{{ . | sort "sze" }}',
            'character 8: sort: unknown sort type: "sze"; expected one of default',
        ),
        ('{{ . | attr "adress" }}', 'character 8: attr: unsupported attribute name "adress"; did'),
        (
            '{{ . | join "uint32" " " }}',
            'character 8: join: unsupported attribute name "uint32" of',
        ),
        ('{{ . | math "address" "1" }}', "character 8: math: sign (+/-) is required for operation"),
        (
            '{{ GetPrivateIP | attr "name" }}',
            "character 19: attr: expected an address, got a string",
        ),
        (
            "{{ GetDefaultInterfaces }}",
            "character 4: GetDefaultInterfaces: no default interface fo",
        ),
        ('{{ define "x" }}{{ end }}', "character 4: unexpected 'define'"),
    ],
)
def test_error_reports_position_and_reason(template: str, expected: str) -> None:
    host = HostAddresses(SERVER.addresses) if "Default" in template else SERVER
    assert problem(template, host).startswith(expected)


def test_similar_name_is_suggested() -> None:
    assert problem("{{ GetPrivatIP }}").endswith("; did you mean 'GetPrivateIP'?")
    assert problem('{{ . | include "nme" "lo" }}').endswith("; did you mean 'name'?")


@pytest.mark.parametrize(
    ("template", "expected"),
    [
        ("x" * 9000, "template is longer than 8192 characters"),
        ("{{ " + "(" * 60 + "1" + ")" * 60 + " }}",
         "character 54: blocks or parentheses are nested"),
        ("{{ if 1 }}" * 60 + "{{ end }}" * 60, "character 504: blocks or parentheses are nested"),
        ("{{ range . }}" + "{{ range $ }}" * 6 + "{{ end }}" * 7,
         "character 82: evaluation exceeds 200000"),
        ('{{ $x := "ab" }}{{ range . }}{{ range $ }}{{ $x = print $x $x }}{{ end }}{{ end }}',
         "character 51: print returned more than 16384 characters"),
        ('{{ range . }}{{ printf "%999d" 1 }}{{ printf "%999d" 1 }}{{ end }}', "output exceeds"),
        ('{{ printf "%99999999999d" 1 }}',
         "character 4: printf: printf field width must be at most 1000"),
        ('{{ . | include "type" "' + "|".join(["ip"] * 99) + '" | include "type" "'
         + "|".join(["ip"] * 999) + '" | len }}',
         "character 324: include: cannot filter more than 100000"),
    ],
)  # fmt: skip
def test_template_time_and_memory_are_bounded(template: str, expected: str) -> None:
    assert problem(template).startswith(expected)


def test_large_address_list_is_sorted_quickly_and_correctly() -> None:
    interface = Interface("eth0")
    ips = [ip_interface(f"10.{n * 7 % 199}.{n % 251}.1/24") for n in range(5000)]
    host = HostAddresses(tuple(IfAddr(ip, interface) for ip in ips))
    found = evaluate('{{ . | sort "address" | limit 3 | join "address" " " }}', host)
    assert found == " ".join(str(ip.ip) for ip in sorted(ips)[:3])


PIECES = (
    *("{{", "}}", "{{- ", " -}}", " ", "|", "(", ")", ".", ",", ":=", "=", "$x", "$", "\n", "/*"),
    *(
        '"',
        "`",
        "'",
        "\\",
        "0x",
        "if",
        "else",
        "end",
        "range",
        "with",
        "define",
        "é",
        "\0",
        "printf",
    ),
)
VALUES = (
    *("-1", "0", "2", "true", "nil", ".", "$", "(index . 0)", "(index . 0).SockAddr", "(len .)"),
    *("(index . 0).SockAddr.Octets", "(index . 0).Interface", ".Name", '"%v"', '"%-9d%q"', '""'),
    *(
        '"name"',
        '"address"',
        '"flags"',
        '"rfc"',
        '"1918|6890"',
        '"+1"',
        '"mask"',
        '"default,-size"',
    ),
)
NAMES = (*functions_of(SERVER), *BUILTINS, "(index . 0).Attr", ".SockAddr.NetIP")

broken = st.lists(st.sampled_from((*PIECES, *VALUES, *NAMES)), max_size=20).map("".join)
commands = st.tuples(st.sampled_from(NAMES), st.lists(st.sampled_from(VALUES), max_size=3)).map(
    lambda command: " ".join((command[0], *command[1]))
)
pipelines = st.lists(commands, min_size=1, max_size=4).map(" | ".join)


@given(st.one_of(broken, pipelines.map("{{{{ {} }}}}".format)))
@settings(max_examples=60)
def test_arbitrary_template_returns_text_or_error(template: str) -> None:
    with suppress(TemplateError):
        assert isinstance(evaluate(template, SERVER), str)
