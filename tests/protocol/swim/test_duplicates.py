"""The duplicate-claim fast path skips only claims that the slow path would ignore."""

import random

import pytest

from swimnomad.protocol.swim import inbox
from swimnomad.protocol.wire.messages import Dead, Suspect
from tests.protocol.swim.swim_support import alive, host, rig_with


def effects_of_random_claims(seed, settings):
    rng, rig = random.Random(seed), rig_with(*"bcde", **settings)
    effects = []
    for step in range(400):
        name, accuser = rng.choice("abcx"), rng.choice("abcde")
        incarnation = rng.randint(0, 2) + step // 100
        address = host(rng.choice(["xabc".index(name)] * 9 + [9]))
        claims = [
            alive(name, incarnation, address, meta=rng.choice([None, b"new"])),
            Suspect(name, incarnation, accuser),
            Dead(name, incarnation, accuser),
        ]
        (claim,) = rng.choices(claims, [8, 8, 1])
        effects += [rig.hear(claim, claim), rig.node.queue_length]
    return effects


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize(
    "settings",
    [{"compat": "safe"}, {"compat": "upstream"}, {"cidrs_allowed": ("10.0.0.3/32", "10.0.0.1/32")}],
)
def test_fast_path_does_not_change_effects(seed, settings, monkeypatch):
    fast = effects_of_random_claims(seed, settings)
    monkeypatch.setattr(inbox, "_find_claim", lambda _: None)
    assert effects_of_random_claims(seed, settings) == fast
