"""Type checking and merging of configuration sources, as values keyed by dotted path.

A parsed file is checked against the schema, and unknown keys or wrong types are reported with their
location. Later sources override earlier ones by Nomad's rules for each `KeyKind`.
"""

import math
from collections.abc import Iterator, Mapping

from swimnomad.base.durations import parse_duration
from swimnomad.base.hcl import Items, Leaf, Object, Tree, plain_object
from swimnomad.base.redaction import redact
from swimnomad.base.suggestions import choices, did_you_mean
from swimnomad.errors import ConfigError, UsageError
from swimnomad.nomad.config.keys import Block, Key, KeyKind
from swimnomad.nomad.config.schema import OPEN_BLOCKS, SCHEMA, walk

Settings = dict[str, object]
"""Explicitly set values, by dotted path."""

Places = dict[str, str]
"""The `<file>:<line>` location of each key, by dotted path."""

KEYS: Mapping[str, Key] = dict(walk())
_UNKNOWN = Key(KeyKind.FLAG)
"""An unknown key in one of the `OPEN_BLOCKS`. Only its presence is recorded."""


def key_at(path: str) -> Key:
    """Return the key for a path in `Settings`."""
    return KEYS.get(path, _UNKNOWN)


def read_settings(tree: Object, file: str) -> tuple[Settings, Places]:
    """Type-check a parsed file and return its values and their locations.

    Args:
        tree: The result of `hcl.parse`.
        file: The file name, for error messages.

    Raises:
        ConfigError: A key is unknown or has the wrong type.
    """
    settings: Settings = {}
    places: Places = {}
    _read_block(settings, places, tree, SCHEMA, "", file)
    return settings, places


def _read_block(
    settings: Settings,
    places: Places,
    tree: Object,
    keys: Mapping[str, Key | Block],
    prefix: str,
    file: str,
) -> None:
    if prefix.removesuffix(".") not in OPEN_BLOCKS:
        _refuse_unknown(tree, keys, prefix, file)
    for entry in tree.entries:
        name = entry.key.lower()  # keys are case-insensitive, as in Nomad
        item, path, where = keys.get(name), prefix + name, f"{file}:{entry.line}"
        if item is None:
            settings[path], places[path] = True, where
            continue
        if isinstance(item, Block):
            for block in _blocks_of(entry.value, path, where):
                _read_block(settings, places, block, item.keys, f"{path}.", file)
            continue
        value = _read_value(item, entry.value, path, where)
        # A key repeated within a file is merged as if it came from two files.
        settings[path] = merge_value(item, settings.get(path), value)
        places[path] = where


def _refuse_unknown(tree: Object, keys: Mapping[str, Key | Block], prefix: str, file: str) -> None:
    unknown = [entry for entry in tree.entries if entry.key.lower() not in keys]
    if unknown:
        block = f"{prefix.rstrip('.')} " if prefix else ""
        found = dict.fromkeys(entry.key for entry in unknown)
        close = next(filter(None, (did_you_mean(name, keys) for name in found)), "")
        raise ConfigError(
            f"{file}:{unknown[0].line}: {block}unexpected keys {', '.join(found)}"
            + (close or f"; expected one of {', '.join(keys)}")
        )


def _blocks_of(tree: Tree, path: str, where: str) -> Iterator[Object]:
    """Yield a single block, or each block of a JSON list."""
    items = tree.items if isinstance(tree, Items) else (tree,)
    for item in items:
        if not isinstance(item, Object):
            raise ConfigError(f"{where}: {path} is {_shown(item)}; expected a block")
        yield item


def _read_value(key: Key, tree: Tree, path: str, where: str) -> object:
    match key.kind:
        case KeyKind.OPAQUE:
            return _read_fields(key, tree, path, where)
        case KeyKind.NAMED:
            return {
                entry.key: _read_fields(key, entry.value, f"{path}.{entry.key}", where)
                for block in _blocks_of(tree, path, where)
                for entry in block.entries
            }
        case KeyKind.MAP:
            return _read_map(tree, path, where)
        case KeyKind.APPENDED | KeyKind.REPLACED:
            if isinstance(tree, Object) and not tree.entries:
                return ()  # `tags = {}`, which Nomad reads as an empty list
            if isinstance(tree, Items):
                texts = [_scalar_text(item) for item in tree.items]
                if None not in texts:
                    return tuple(texts)
        case KeyKind.DURATION | KeyKind.DURATION_TEXT:
            return _read_duration(key, tree, path, where)
        case _:
            if isinstance(tree, Leaf) and (value := _read_scalar(key, tree)) is not None:
                return _checked_range(key, value, path, where)
    raise ConfigError(f"{where}: {path} is {_shown(tree)}; expected {key.kind.words}")


def _read_fields(key: Key, tree: Tree, path: str, where: str) -> dict[str, object]:
    """Read a free-form block, type-checking only its known keys."""
    found: dict[str, object] = {}
    file = where.rpartition(":")[0]
    for block in _blocks_of(tree, path, where):
        others = [entry for entry in block.entries if entry.key.lower() not in key.fields]
        found.update(plain_object(others))
        for entry in block.entries:
            name, place = entry.key.lower(), f"{file}:{entry.line}"
            if field := key.fields.get(name):
                found[name] = _read_value(field, entry.value, f"{path}.{name}", place)
    return found


def _read_scalar(key: Key, leaf: Leaf) -> object:
    """Convert a scalar to the key's type, or return None. Quoted values are accepted."""
    value = leaf.value
    match key.kind:
        case KeyKind.SWITCH | KeyKind.FLAG:
            return _BOOLEANS.get(str(value).lower())
        case KeyKind.INT | KeyKind.FLOAT:
            return _number_of(value, whole=key.kind is KeyKind.INT)
        case _ if isinstance(value, bool) and not key.ours:
            # Nomad accepts a boolean wherever it expects a string, and documents some strings as
            # booleans. For keys that swimnomad implements, it is treated as a mistake.
            return str(value).lower()
        case _:
            return _scalar_text(leaf)


_BOOLEANS = {"true": True, "1": True, "false": False, "0": False}


def _number_of(value: object, *, whole: bool) -> int | float | None:
    if isinstance(value, bool) or not isinstance(value, int | float | str):
        return None
    try:
        number = int(value) if whole else float(value)
    except ValueError, OverflowError:
        return None
    if isinstance(value, float) and number != value:  # 1.5 is not an integer
        return None
    return number if math.isfinite(number) else None


def _scalar_text(tree: Tree) -> str | None:
    """Return the source text of a string or number, or None for any other value."""
    if isinstance(tree, Leaf) and not isinstance(tree.value, bool | None):
        return tree.text or str(tree.value)
    return None


def _read_map(tree: Tree, path: str, where: str) -> dict[str, str]:
    found: dict[str, str] = {}
    for item in tree.items if isinstance(tree, Items) else (tree,):
        if not isinstance(item, Object):
            raise ConfigError(f"{where}: {path} is {_shown(item)}; expected {KeyKind.MAP.words}")
        for entry in item.entries:
            leaf = entry.value
            if not isinstance(leaf, Leaf) or leaf.value is None:
                raise ConfigError(f"{where}: {path}.{entry.key} must be a string")
            is_switch = isinstance(leaf.value, bool)
            found[entry.key] = str(leaf.value).lower() if is_switch else _scalar_text(leaf) or ""
    return found


def _read_duration(key: Key, tree: Tree, path: str, where: str) -> object:
    text = _scalar_text(tree)
    if text == "":
        return text
    try:
        seconds = parse_duration(text or "")
    except UsageError:
        problem = f"{path} can't parse time duration {_shown(tree).strip(chr(34))}"
        if path.startswith("limits."):  # Nomad reads these later than the others
            name = path.removeprefix("limits.")
            problem = f"error parsing {name}: time: invalid duration {_shown(tree)}"
        raise ConfigError(f"{where}: {problem}; expected {key.kind.words}") from None
    # Where Nomad keeps the text, foreign values are shown as written; ours are used as seconds.
    return text if key.kind is KeyKind.DURATION_TEXT and not key.ours else seconds


def _checked_range(key: Key, value: object, path: str, where: str) -> object:
    if key.allowed and value not in key.allowed:
        allowed = choices(str(value), key.allowed)
        raise ConfigError(f"{where}: {path} is {value!r}; expected one of {allowed}")
    return value


def _shown(tree: Tree) -> str:
    match tree:
        case Leaf(value=str(value)):
            return f'"{redact(value)}"'
        case Leaf(value=bool(value)):
            return str(value).lower()
        case Leaf(value=value):
            return "null" if value is None else str(value)
        case Items():
            return "a list"
        case Object():
            return "a block"


def merge(earlier: Settings, later: Mapping[str, object]) -> Settings:
    """Merge two sources, applying each key's merge rule."""
    merged = dict(earlier)
    for path, value in later.items():
        merged[path] = merge_value(key_at(path), merged.get(path), value)
    return merged


def is_given(path: str, value: object) -> bool:
    """Return whether a value counts as set.

    Empty strings, which templated files often contain, select the default. So does a zero duration,
    except in `limits` (where it disables the timeout) and in gossip settings.
    """
    key = key_at(path)
    return value != "" and (value != 0 or key.kind is not KeyKind.DURATION or key.has_zero)


def merge_value(key: Key, earlier: object, later: object) -> object:
    """Merge two values of a key; `earlier` is None if the first source did not set it."""
    match key.kind:
        case KeyKind.APPENDED if isinstance(earlier, tuple) and isinstance(later, tuple):
            return earlier + later
        case KeyKind.MAP | KeyKind.OPAQUE | KeyKind.NAMED if isinstance(
            earlier, dict
        ) and isinstance(later, dict):
            return {**earlier, **later}
        case KeyKind.SWITCH:
            return bool(earlier) or bool(later)
        case KeyKind.FLAG:
            return later
        case _ if key.has_zero:
            return earlier if later == "" and earlier is not None else later
        case _:
            # As in Nomad, an empty value counts as unset and cannot clear an earlier one.
            return later if later or earlier is None else earlier
