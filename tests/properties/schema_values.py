"""Random values for any part of the JSON Schema of scenario files.

A value matches the schema, but the loader may still refuse it: the schema does not say which nodes
exist, or which settings a product has.
"""

import math

from tests.properties.schema_keys import declared, forms, resolve, subkeys

HOUR = 3600
QUANTITIES = {
    "duration": ((0.2, 60), (1e-3, 168 * HOUR), "s"),
    "setting": ((0.1, 120), (1e-3, 8760 * HOUR), "s"),
    "period": ((HOUR, 48 * HOUR), (1e-3, 8760 * HOUR), "s"),
    "share": ((1, 100), (1e-3, 100), "%"),
    "bytes": ((16, 100_000), (1, 1e9), "B"),
    "number": ((0.5, 4), (1e-3, 1e5), ""),
    "integer": ((1, 6), (1, 2**31), ""),
}
"""The usual range, the whole range and the unit of each kind of quantity."""
SETTING_BOOST = 8
"""How many times more often than other values a setting comes from its whole range."""

NAMES = ["a", "b"]
"""The names of zones, regions, step IDs, events and so on. They are few, so that they match."""
GROUPS = ["c", "d"]
TARGETS = [
    *("node-1", "node-2", "node-3", "s1", "s2", "a-1", "b-1", "node-[12]", "extra", "each"),
    *("*", "*", "servers", "clients", "leader", "follower", "zone of leader", "of a", "not of a"),
    *("random", "random", "random 2", "random 50% of *", *NAMES, *NAMES, *GROUPS),
]
TEXTS = {
    "id": NAMES,
    "name": NAMES,
    "version": ["1.0.4", "1.7.3", "1.9.0", "1.11.3", "1.20.0"],
    "cidrs_allowed": ["10.0.0.0/8", "10.0.0.0/30"],
    "advertise_addr": ["10.9.0.1"],
    "between": [["node-1", "node-2"], ["node-1", "*"], NAMES],
    "path": ["/", "/v1/agent"],
    "step": NAMES,
    "group": GROUPS,
    "region": NAMES,
    "app": ["tests.properties.schema_scenarios:chatty_app"],
}
"""Values for the text fields that need a special syntax, or the name of something."""
MAPPING_KEYS = {"quantiles": ["50%", "99%"], "groups": GROUPS}
"""The keys of a free mapping, if they are not `NAMES`."""
NODE_COUNTS = ("nodes", "zones", "regions", "clients", "sites")
"""The keys whose integers are numbers of nodes. Their whole range would take days to simulate."""


class Sampler:
    """Samples values for schemas.

    Args:
        rng: The source of randomness.
        nodes: The approximate size of the cluster.
        unusual: The probability that a quantity comes from its whole range.

    Attributes:
        focus: The path of a key or choice that the next value contains if it can; empty for none.
        hints: Words that are preferred as keys and values, if they fit.
    """

    def __init__(self, rng, nodes, unusual):
        self.rng, self.nodes, self.unusual = rng, nodes, unusual
        self.focus, self.hints = "", ()

    def pick(self, options):
        """Return one of the options, usually a hinted one if there is any."""
        hinted = [option for option in options if option in self.hints]
        return self.rng.choice(hinted if hinted and self.rng.random() < 0.8 else options)

    def towards_focus(self, keys):
        """Return those results of `subkeys` that are the focus, or can contain it."""
        # A loop can contain every step, so a key on the focus's own path comes first.
        focus = self.focus.partition("=")[0]
        direct = [key for key, (_, path) in keys.items() if f"{focus}.".startswith(f"{path}.")]
        return direct or [key for key in keys if self.focus in declared(*keys[key])]

    def value(self, schema, path):
        """Return a value for the key with this dotted path."""
        rng = self.rng
        definition = schema.get("$ref", "").rpartition("/")[2]
        if definition == "signed":
            return rng.choice(["", "-"]) + self.quantity("duration", path)
        if definition in QUANTITIES:
            return self.quantity(definition, path)
        schema, path = resolve(schema, path)
        if "enum" in schema or "const" in schema:
            choices = schema.get("enum") or [schema["const"]]
            for choice in choices:
                if f"{path}={choice}" == self.focus:
                    self.focus = ""
                    return choice
            return self.pick(choices)
        if alternatives := forms(schema):
            focused = [form for form in alternatives if self.focus in declared(form, path)]
            alternatives = focused or alternatives
            # The first form is the complete one; the others are short forms, or `null`.
            is_complete = rng.random() < 0.7
            return self.value(alternatives[0] if is_complete else rng.choice(alternatives), path)
        match schema["type"]:
            case "object":
                return self.mapping(schema, path)
            case "array":
                items = schema.get("prefixItems") or [schema["items"]] * rng.choice([1, 1, 2, 2, 3])
                return [self.value(item, path) for item in items]
            case "integer" if set(path.split(".")) & set(NODE_COUNTS):
                is_total = path == "cluster.nodes"
                return self.nodes if is_total else rng.randint(1, max(self.nodes // 2, 2))
            case "integer" | "number" as kind:
                number = self.quantity(kind, path, schema.get("maximum", math.inf))
                return int(number) if kind == "integer" else float(number)
            case "boolean":
                return rng.random() < 0.6
            case "null":
                return None
            case kinds:
                return self.text(path, is_key=kinds == ["string", "boolean"])

    def mapping(self, schema, path, word=None):
        """Return a mapping with its required keys and a few others.

        If the mapping is a step or a check, `word` selects which one.
        """
        rng = self.rng
        if "properties" not in schema:
            names = MAPPING_KEYS.get(path.rpartition(".")[2], NAMES)
            names = names[: rng.randint(schema.get("minProperties", 1), len(names))]
            return {name: self.value(schema["additionalProperties"], path) for name in names}
        known = subkeys(schema, path)
        words = [form["required"][0] for form in schema.get("oneOf", ())]
        words = [word for word in words if word in known]
        keys = list(schema.get("required", ()))
        if focused := self.towards_focus(known):
            keys.append(rng.choice(focused))
            if known[keys[-1]][1] == self.focus:
                self.focus = ""
        if words and not set(keys) & set(words):
            keys.append(word or self.pick(words))
            self.hints = {*self.hints} - {keys[-1]}  # Otherwise loops would nest without end.
        optional = [key for key in known if key not in (*keys, *words)]
        most = schema.get("maxProperties", 1 if words else 3)
        count = rng.randint(schema.get("minProperties", 0), most)
        if "maxProperties" in schema:
            count = max(count - len(keys), 0)
        keys += rng.sample(optional, min(count, len(optional)))
        if self.hints and "maxProperties" not in schema:
            keys += [key for key in optional if key in self.hints and rng.random() < 0.5]
        return {key: self.value(*known[key]) for key in dict.fromkeys(keys)}

    def quantity(self, kind, path, maximum=math.inf):
        """Return a log-uniform quantity as text. An unusual one may be 0, or a limit."""
        rng, is_setting = self.rng, path.startswith("settings.")
        usual, whole, unit = QUANTITIES["setting" if is_setting and kind == "duration" else kind]
        is_unusual = rng.random() < self.unusual * (SETTING_BOOST if is_setting else 1)
        low, high = whole if is_unusual else usual
        high = min(high, maximum)
        if is_unusual and rng.random() < 0.3:
            number = rng.choice([0, 0, low, high])
        else:
            number = float(f"{math.exp(rng.uniform(math.log(low), math.log(high))):.2g}")
        digits = 0 if kind in ("integer", "bytes") else 4
        return f"{round(min(number, high), digits):.15g}{unit}"

    def text(self, path, *, is_key):
        """Return a value for a text field. Most of them are targets."""
        key = path.rpartition(".")[2]
        if is_key:
            return self.rng.random() < 0.5
        if key in TEXTS:
            return self.rng.choice(TEXTS[key])
        all_but_one = f"random {self.nodes - 1}"
        return self.pick([*TARGETS, all_but_one, all_but_one, 1, 2, 3, "30%"])
