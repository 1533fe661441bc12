"""Region state that a restore replaces or preserves."""

import pytest

from swimnomad.nomad.state.commands import BootstrapAcl, SetClusterId, SetKeyring, UpsertPolicies
from swimnomad.nomad.state.records import ClusterId, KeyringRecord
from swimnomad.nomad.state.snapshot import (
    INDEX_MAX,
    DamagedSnapshot,
    Image,
    replacement,
    write_image,
)
from swimnomad.nomad.state.tables import Table
from tests.nomad.state.state_support import Replica, policy, token, uuid


def replica(number: int) -> Replica:
    made = Replica()
    made.apply(SetClusterId(ClusterId(uuid(number), number)))
    made.apply(SetKeyring(KeyringRecord(f"key{number}", (f"key{number}",), number)))
    return made


def test_restore_replaces_everything_except_server_identity() -> None:
    old, new = replica(1), replica(2)
    old.apply(UpsertPolicies((policy("saved"),)))
    new.apply(UpsertPolicies((policy("replaced"),)))
    loaded, index = replacement(new.state, old.state.snapshot(), 9)
    image = loaded.image
    assert index == image.last_index == 9
    assert [each.name for each in image.policies] == ["saved"]
    assert (image.cluster, image.keyring) == (new.state.cluster, new.state.keyring)


def test_restore_advances_table_indexes_and_keeps_acl_bootstrap_index() -> None:
    old = replica(1)
    old.apply(BootstrapAcl(token(1, type="management", policies=()), 0))
    bootstrapped = old.state.index_of(Table.BOOTSTRAP)
    assert bootstrapped
    loaded, index = replacement(replica(2).state, old.state.snapshot(), 9)
    new = Replica().state
    new.adopt(loaded)
    assert new.index_of(Table.BOOTSTRAP) == bootstrapped
    assert {new.index_of(table) for table in Table} == {index, bootstrapped}


def test_state_with_index_near_overflow_is_rejected() -> None:
    data = write_image(Image(last_index=INDEX_MAX + 1, indexes={}))
    with pytest.raises(DamagedSnapshot, match=r"last index .* is too large"):
        replacement(Replica().state, data, 1)
