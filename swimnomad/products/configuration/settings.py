"""Reads the gossip and Raft settings from a product's own configuration."""

import difflib
import re
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import islice
from pathlib import Path

import msgspec

from swimnomad.base.durations import parse_duration
from swimnomad.base.prose import listed
from swimnomad.base.redaction import redact
from swimnomad.base.texts import printable
from swimnomad.base.values import Value
from swimnomad.errors import ConfigError, UsageError
from swimnomad.products.agent_settings import (
    DSKIT_TYPES,
    HEARTBEAT_TYPES,
    RAFT_TYPES,
    RANGES,
    RING_TYPES,
)
from swimnomad.products.catalog import PRODUCTS
from swimnomad.products.configuration.documents import ConfigDocument, dotted_keys, read_document
from swimnomad.products.configuration.helm_values import HelmValues, chart_of
from swimnomad.products.configuration.mounts import unread_mounts
from swimnomad.products.configuration.unknown_keys import NAME_LENGTH_MAX, is_harmless, unknown_keys
from swimnomad.products.configuration.values import joins_self, values_at
from swimnomad.products.gaps import Area
from swimnomad.products.joining import Fact
from swimnomad.products.layout import ConfigLayout, HelmChart
from swimnomad.products.product import Product, Profile
from swimnomad.products.swimnomad_agent import SWIMNOMAD
from swimnomad.products.syntax import bare
from swimnomad.products.workloads import Workload
from swimnomad.protocol.gossip_settings import SHARES, check_for_agents
from swimnomad.sim.tcp_packets import TCP_TYPES

FILES_MAX = 1000
"""Maximum number of files in a configuration directory."""
UNKNOWN_KEYS_MAX = 1000
"""Maximum number of unknown keys that are named."""
TYPO_SIMILARITY = 0.85
"""Similarity above which an unknown key is a misspelled setting. Real keys, such as `peer-timeout`
and `probe-timeout`, reach 0.8."""

_READABLE = [(product, product.layout) for product in PRODUCTS if product.layout is not None]
BLOCKS = sorted({block for _, layout in _READABLE for block in layout.blocks})
_GOSSIP_NAMES = {
    name.replace("-", "_")
    for product in PRODUCTS
    if product is not SWIMNOMAD  # Some of its names, such as `protocol_version`, have other uses.
    for name in (*product.settings, *product.settings.values())
} - {"compression", "verify_incoming", "verify_outgoing"}  # These are also keys of TLS and storage.
_SECONDARY = {
    *RAFT_TYPES,
    *HEARTBEAT_TYPES,
    *TCP_TYPES,
    *DSKIT_TYPES,
    "verify_incoming",
    "verify_outgoing",
    "rejoin_after_leave",
    "retry_interval",
}
"""Settings that many runs do not depend on, so an unusable value is unknown, not an error."""
_DISTINCTIVE = re.compile(
    r"(?:probe|gossip|push[_-]?pull|pull[_-]?push)[_-]?interval"
    r"|probe[_-]?timeout|gossip[_-]?nodes|(?:suspicion|retransmit)[_-]?(?:mult|factor)"
    r"|raft[_-]?multiplier",
    re.IGNORECASE,
)
"""Names that suggest a gossip setting wherever they appear, in any spelling."""
_NUMBER_FOLLOWS = re.compile(r"""[ \t"'\\:=]++\d""")
_BLOCK_COMMENT = re.compile(r"(?<!\S)/\*.*?(?:\*/|\Z)", re.DOTALL)
_VARIABLE = re.compile(r"\$[({]?(\w+)(?::-?([^)}]*))?[)}]?")


class ProductConfig(Value, frozen=True):
    """The gossip settings of a product's configuration."""

    product: Product
    profile: Profile
    settings: dict[str, object]
    """The settings that the configuration contains, under swimnomad's names."""
    notes: tuple[str, ...]
    """Sentences for the user about what was assumed or ignored."""
    assumptions: tuple[str, ...] = ()
    """The notes that state an assumption."""
    unread: tuple[str, ...] = ()
    """The notes that name a misplaced setting, a mounted file or a skipped template."""
    bootstrap_expect: str = ""
    unsimulated: dict[str, Area] = msgspec.field(default_factory=dict)
    """The keys and files that could change a verdict, each with what it can change."""
    version: str = ""
    """The product's version, if the configuration is not for the current release."""
    joins_self: bool = False
    """Whether a server's join addresses are taken to include its own."""
    workloads: tuple[Workload, ...] = ()
    """What its Helm chart deploys."""


class _Found(Value, frozen=True):
    """A key or flag in a place where the product has gossip settings."""

    place: str
    """The file and line."""
    key: str
    value: str
    setting: str
    """swimnomad's name of the setting, or an empty string if the product has no such setting."""
    is_flag: bool = False
    name: str = ""
    """Its whole dotted name."""


def read_documents(path: Path) -> list[ConfigDocument]:
    """Read a configuration file, or the HCL and JSON files of a directory."""
    return [read_document(file, BLOCKS) for file in _files(path)]


def read_configuration(path: Path, product: Product | None = None) -> ProductConfig:
    """Read a configuration file, or a directory of HCL and JSON files in which later ones win.

    Args:
        path: The file or directory.
        product: The product, or None to detect it.

    Raises:
        UsageError: If the configuration is invalid or is for another product.
    """
    return configuration_in(read_documents(path), path, product)


def configuration_in(
    documents: Sequence[ConfigDocument], path: Path, product: Product | None
) -> ProductConfig:
    """Return the settings in documents that `path` stands for; see `read_configuration`."""
    assumed: list[str] = []
    product = product or detect_product(path, documents, assumed)
    notes = list(assumed)
    layout = product.layout
    if layout is None:
        raise ConfigError(f"{path}: the configuration of {product.title} cannot be read")
    _check_product(product, path, documents)
    values: dict[str, object] = {}
    unknown: dict[str, Area] = {}
    for document in documents:
        values |= _settings(product, layout, document, notes, unknown)
    profile = values.pop("profile", layout.profile or product.profile)
    notes += _other_products(product, layout, documents)
    given = {
        name: value for name, value in values.items() if value or name not in layout.zero_is_default
    }
    implied, version = _implied(layout, documents)
    simulated = {found.name for found in _known(product, layout, documents)}
    added, workloads = dict[str, object](), tuple[Workload, ...]()
    if chart := chart_of(layout, documents[0]):
        helm = HelmValues(chart, documents[0])
        added, workloads, version = helm.added_settings(given), helm.workloads, chart.version
        simulated |= helm.keys
        assumed.append(_chart_note(product, chart, documents[0], added))
        notes.append(assumed[-1])
    settings = {**implied, **given, **added}
    unread = _unread(documents)
    unread += [note for one in documents for note in unread_mounts(product, layout, one)]
    unread += [note for document in documents for note in _skipped_templates(document)]
    notes += unread
    unknown |= {Path(note.partition(": ")[0]).name: "gossip" for note in unread}
    for place, name, area in islice(unknown_keys(layout, documents, simulated), UNKNOWN_KEYS_MAX):
        notes += [f"{place}: {name} is not simulated."] * (name not in unknown)
        unknown[name] = area
    if not settings and profile == (layout.profile or product.profile):
        notes.insert(0, _defaults_note(path, product, layout, is_certain=not unread))
    expected = [*values_at(documents, product.joining.facts_at.get(Fact.BOOTSTRAP_EXPECT, ()))][-1:]
    return ProductConfig(
        product,
        next(one for one in product.profiles if one == profile),
        settings,
        tuple(map(printable, dict.fromkeys(notes))),
        tuple(assumed),
        tuple(map(printable, unread)),
        bootstrap_expect="".join(expected),
        unsimulated={printable(name): area for name, area in unknown.items()},
        version=version,
        joins_self=product.has_raft and joins_self(documents, product.joining, "".join(expected)),
        workloads=workloads,
    )


def _check_product(product: Product, path: Path, documents: Sequence[ConfigDocument]) -> None:
    """Reject a file of Loki, Mimir or Tempo that has no key of the product that was named."""
    keys = dotted_keys(documents)
    marked = [one for one, layout in _READABLE if re.search(layout.markers, keys, re.MULTILINE)]
    if marked and product not in marked and all(one.dskit for one in marked):
        titles = " or ".join(one.title for one in marked)
        raise ConfigError(
            f"{path} is a configuration of {titles}, but the product is {product.name}"
        )


def _implied(
    layout: ConfigLayout, documents: Sequence[ConfigDocument]
) -> tuple[dict[str, object], str]:
    """Return the defaults and the version that follow from the presence of keys."""
    settings, version = dict[str, object](), ""
    keys = [(".".join(entry.path), entry.value) for one in documents for entry in one.entries]
    keys += [(flag.name, flag.value) for one in documents for flag in one.flags]
    for one in layout.implied:
        if any(re.search(one.by, f"{name}={value[:9]}") for name, value in keys):
            settings, version = {**settings, **one.settings}, one.version or version
    return settings, version


def _defaults_note(path: Path, product: Product, layout: ConfigLayout, *, is_certain: bool) -> str:
    """Return the note for a configuration in which no setting was found."""
    found = "has no gossip settings" if is_certain else "has no readable gossip settings"
    note = f"{path} {found}, so the defaults of {product.title} apply."
    if layout.flags and not layout.blocks:
        note += f" Its settings are --{layout.flag_prefix}.* flags on the command line."
    return note


def _chart_note(
    product: Product, chart: HelmChart, document: ConfigDocument, added: Mapping[str, object]
) -> str:
    texts = [
        f"{name} to {'a file on its volume' if name == 'tokens_file_path' else bare(value)}"
        for name, value in product.own_names(added).items()
    ]
    which = f"{chart.name} Helm chart"
    which = f"{which} of {product.title} {chart.version}" if chart.version else f"current {which}"
    sets = f", which sets {listed(texts)}" if texts else ""
    ignored = f" Its {listed(chart.ignored)} was ignored." if chart.ignored else ""
    return f"Assumed that {document.path} holds values for the {which}{sets}.{ignored}"


def _unread(documents: Sequence[ConfigDocument]) -> list[str]:
    """Return a note for each file that names a gossip setting which no product reads there."""
    notes = []
    for document in documents:
        found = [one for other, its in _READABLE for one in _find(other, its, document)]
        read = {_letters(name) for one in found for name in _DISTINCTIVE.findall(one.key)}
        text = _BLOCK_COMMENT.sub(lambda comment: "\n" * comment[0].count("\n"), document.text)
        for name in _DISTINCTIVE.finditer(text):
            if _letters(name[0]) not in read and _NUMBER_FOLLOWS.match(text, name.end()):
                if _ends_harmless_key(text, name.end()):
                    continue
                line = text.count("\n", 0, name.start()) + 1
                reason = "which is misplaced or in an unsupported format"
                notes.append(f"{document.path}:{line}: ignored {name[0]}, {reason}.")
                break
    return notes


def _ends_harmless_key(text: str, end: int) -> bool:
    """Return whether the key that ends at a place is a longer one, which some product ignores."""
    key = re.split(r"[^\w.-]", text[max(end - NAME_LENGTH_MAX, 0) : end])[-1]
    return any(is_harmless(layout, key) for _, layout in _READABLE)


def _letters(name: str) -> str:
    return re.sub("[_-]", "", name.lower())


def _files(path: Path) -> list[Path]:
    if not path.is_dir():
        return [path]
    try:
        files = sorted(one for one in path.iterdir() if one.suffix in (".hcl", ".json"))
    except OSError as error:
        raise ConfigError(f"{path}: {error.strerror}") from None
    if not 0 < len(files) <= FILES_MAX:
        expected = f"1 to {FILES_MAX} .hcl or .json files"
        raise ConfigError(f"{path}: expected {expected} in this directory, got {len(files)}")
    return files


def detect_product(path: Path, documents: Sequence[ConfigDocument], notes: list[str]) -> Product:
    """Return the product with the most evidence; the catalog's order breaks ties."""
    in_name = set(re.findall("[a-z]+", path.name.lower()))
    in_text = {word for one in documents for word in re.findall("[a-z]+", one.text.lower())}
    keys = dotted_keys(documents)
    scores = {}
    for product, layout in _READABLE:
        found = [one for document in documents for one in _find(product, layout, document)]
        strong = len(set(re.findall(layout.markers, keys, re.MULTILINE)))
        strong += any(one.setting for one in found) + bool(in_name & set(layout.programs))
        weak = bool(found) + bool(in_text & set(layout.programs))
        scores[product] = 2 * strong + weak, len(found)
    best = max(scores, key=scores.__getitem__)
    if not any(scores[best]):
        names = ", ".join(product.name for product in scores)
        raise ConfigError(f"{path}: cannot detect the product; specify one of {names}")
    programs = {product: layout.programs for product, layout in _READABLE}
    tied = [one for one in scores if scores[one] == scores[best]]
    if others := [one.title for one in tied if programs[one] != programs[best]]:
        notes.append(f"Assumed {best.title}; specify the product if it is {' or '.join(others)}.")
    main = next(product for product in scores if programs[product] == programs[best])
    if best is not main:
        notes.append(f"Assumed {best.title}; specify the product {main.name} for its main pool.")
    return best


def _find(product: Product, layout: ConfigLayout, document: ConfigDocument) -> Iterator[_Found]:
    """Yield the keys, then the flags, that are in the product's places for gossip settings."""
    in_blocks = {own: name for name, own in product.settings.items() if own not in layout.keys}
    if layout.profile:
        in_blocks["profile"] = "profile"
    for entry in document.entries:
        place = f"{document.path}:{entry.line}"
        *above, key = entry.path or ("",)
        found = partial(_Found, place, key, entry.value, name=".".join(entry.path))
        if above and above[-1] in layout.blocks:
            yield found(in_blocks.get(key) or _setting_at(layout, entry.path))
        elif name := _setting_at(layout, entry.path):
            yield found(name)
    defaults = product.values()
    for flag in document.flags:
        prefix, _, name = flag.name.partition(".")
        if (name and prefix == layout.flag_prefix) or flag.name in layout.other_flags:
            setting = layout.other_flags.get(flag.name) or layout.flags.get(name, "")
            is_switch = isinstance(defaults.get(setting), bool) and not flag.is_joined
            value = "true" if is_switch else flag.value
            yield _Found(f"{document.path}:{flag.line}", name, value, setting, True, flag.name)


def _setting_at(layout: ConfigLayout, path: Sequence[str]) -> str:
    """Return the setting that `layout.keys` has for a key, or an empty string."""
    ends = (f"*.{'.'.join(path[start:])}" for start in range(len(path)))
    return next(filter(None, map(layout.keys.get, (".".join(path), *ends))), "")


def _settings(
    product: Product,
    layout: ConfigLayout,
    document: ConfigDocument,
    notes: list[str],
    unknown: dict[str, Area],
) -> dict[str, object]:
    """Return the settings and any `profile` of one file. Flags take precedence over keys.

    The keys whose value cannot be used are added to `unknown`.
    """
    _check_misplaced(product, layout, document)
    values: dict[str, object] = {}
    places: dict[tuple[str, int], str] = {}
    precedence = partial(_precedence, layout)
    present = sorted(_find(product, layout, document), key=precedence)
    for found in (*present, *_absent(product, layout, present, notes)):
        if not found.setting:
            _check_unknown(product, layout, found)
            continue
        where = f"{found.place}: {found.key}"
        try:
            value = _value(product, layout, found, notes)
        except UsageError as error:
            if found.setting not in _SECONDARY:
                raise ConfigError(printable(redact(f"{where}: {error}"))) from None
            value = product.values()[found.setting]
            problem = "has no known value" if "$" in found.value else "has an unsupported value"
            notes.append(f"{where} {problem}; assumed the default, {bare(value)}.")
            unknown[found.name] = _area_of_setting(found.setting)
        if found.key in layout.negated:
            value = not value
        earlier = places.get((found.setting, precedence(found)))
        if earlier and values[found.setting] != value:
            problem = f"{where} has a different value at {earlier}"
            if found.setting not in _SECONDARY and found.setting != "encrypt":
                raise ConfigError(f"{problem}; keep only one")
            notes.append(f"{problem}; assumed {bare(value)}.")
        places[found.setting, precedence(found)] = found.place
        values[found.setting] = value
    return values


def _precedence(layout: ConfigLayout, found: _Found) -> int:
    return 2 if found.is_flag else int(not (layout.shared and re.search(layout.shared, found.name)))


def _area_of_setting(name: str) -> Area:
    if name in RING_TYPES:
        return "ring"
    return "raft" if name in (*RAFT_TYPES, *HEARTBEAT_TYPES) else "gossip"


def _skipped_templates(document: ConfigDocument) -> list[str]:
    return [
        f"{document.path}:{line}: skipped a template that may hold settings; render it first."
        for line in document.unread
    ]


def _absent(
    product: Product, layout: ConfigLayout, present: Sequence[_Found], notes: list[str]
) -> list[_Found]:
    """Return the keys that a file lacks, as zeros, if the product does not give them defaults.

    Raises:
        ConfigError: If one of them is a duration.
    """
    if not (layout.is_complete and present):
        return []
    place, defaults = present[0].place, product.values()
    absent = {key: name for key, name in layout.keys.items() if all(key != f.key for f in present)}
    if missing := [name for name in absent.values() if isinstance(defaults[name], float)]:
        own = listed([product.settings[name] for name in missing])
        raise ConfigError(f"{place}: {product.title} does not start without {own}")
    if absent:
        own = listed([product.settings[name] for name in absent.values()])
        notes.append(f"{place}: {product.title} reads the missing {own} as 0 or false.")
    return [_Found(place, key, "0", name) for key, name in absent.items()]


def _check_misplaced(product: Product, layout: ConfigLayout, document: ConfigDocument) -> None:
    """Reject gossip settings at the top level, where this program does not have them."""
    known = {key for _, one in _READABLE if one.programs == layout.programs for key in one.keys}
    for entry in document.entries:
        if len(entry.path) == 1 and (key := entry.path[0]) in _GOSSIP_NAMES and key not in known:
            problem = _lacks(product, key, list(product.settings.values()))
            if key in product.settings.values() and layout.blocks:
                problem = f"{key} must be inside {layout.blocks[0]}"
            raise ConfigError(f"{document.path}:{entry.line}: {problem}")


def _check_unknown(product: Product, layout: ConfigLayout, found: _Found) -> None:
    """Reject another product's setting or a misspelled one, and allow anything else."""
    key = found.key.replace("-", "_")
    if any(key == other.rpartition(".")[2] for other in product.not_simulated):
        return
    known = list(layout.flags if found.is_flag else product.settings.values())
    known = [name for name in known if name not in layout.keys]
    close = difflib.get_close_matches(found.key[:100], known, 1, TYPO_SIMILARITY)
    if close or key in _GOSSIP_NAMES or layout.is_closed:
        hint = f"; did you mean {close[0]!r}?" if close else ""
        raise ConfigError(f"{found.place}: {_lacks(product, found.key, known)}{hint}")


def _lacks(product: Product, key: str, known: Sequence[str]) -> str:
    others = f"; it has {', '.join(known)}" if known else ", nor any other gossip setting"
    return f"{product.title} has no setting {key[:100]!r}{others}"


def _other_products(
    product: Product, layout: ConfigLayout, documents: Sequence[ConfigDocument]
) -> Iterator[str]:
    """Yield a note for each other product or pool that has settings in these files.

    Raises:
        ConfigError: If only another program has settings here.
    """
    seen = set(_known(product, layout, documents))
    has_own = bool(seen)
    for other, its in _READABLE:
        theirs = _known(other, its, documents)
        if first := next((found for found in theirs if found not in seen), None):
            seen.update(theirs)
            whose = f"{first.place}: {first.key} is a setting of {other.title}"
            if has_own or its.programs == layout.programs or first.setting not in other.settings:
                yield f"{whose} (product {other.name}), whose settings are ignored."
            elif product.settings:
                raise ConfigError(f"{whose}, not of {product.title}")
            else:
                raise ConfigError(f"{first.place}: {_lacks(product, first.key, ())}")


def _known(
    product: Product, layout: ConfigLayout, documents: Sequence[ConfigDocument]
) -> list[_Found]:
    """Return the keys and flags that are settings of the product."""
    return [found for one in documents for found in _find(product, layout, one) if found.setting]


def _value(product: Product, layout: ConfigLayout, found: _Found, notes: list[str]) -> object:
    """Parse and validate the value of a setting."""
    text = found.value.strip()
    if found.setting == "encrypt":
        return bool(text)  # The key is a secret, and any key gives the same result.
    if found.setting == "tokens_file_path":
        return text and "tokens"  # Any path gives the same result.
    if variable := _VARIABLE.fullmatch(text):
        name, text = variable.groups()
        if not text:
            raise UsageError(f"the value of ${name} is unknown; write the value, or use envsubst")
    value: object = text
    if found.setting != "profile":
        value = _parse(found.setting, product.values()[found.setting], text[:100])
        check_for_agents({found.setting: value})
    elif text not in product.profiles:
        raise UsageError(f"expected {' or '.join(product.profiles)}, got {text[:80]!r}")
    is_default = not value and found.setting in layout.zero_is_default
    if not is_default and value not in RANGES.get(found.setting, [value]):
        raise UsageError("out of range")
    if variable:
        notes.append(f"{found.place}: assumed that ${name} is unset, so {found.key} is {text}.")
    return value


def _parse(name: str, default: object, text: str) -> object:
    """Parse text as a value of the same type as `default`."""
    if isinstance(default, bool):
        if text.lower() not in _BOOLEANS:
            raise UsageError(f"expected true or false, got {text!r}")
        return _BOOLEANS[text.lower()]
    if isinstance(default, int):
        if not (text.isascii() and text.isdigit()):
            raise UsageError(f"expected a whole number, got {text!r}")
        return int(text)
    if name in SHARES or not isinstance(default, float):
        raise UsageError("cannot be read from a configuration file; use cluster.overrides")
    return parse_duration(text)


_BOOLEANS = {
    **dict.fromkeys(("true", "yes", "on", "1"), True),
    **dict.fromkeys(("false", "no", "off", "0"), False),
}
