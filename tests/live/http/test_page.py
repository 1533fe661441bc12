"""The web UI's files are consistent and cover every event that an agent emits."""

import re

from swimnomad.base.web import FOLDER
from swimnomad.live.http import page
from swimnomad.nomad.gossip import gossip_view

IMPORT = re.compile(r'^} from "\./([\w-]+\.js)";$|^import \{.*\} from "\./([\w-]+\.js)";$', re.M)


def test_all_imported_ui_modules_are_served() -> None:
    files = page.page_files()
    seen, wanted = set(), {"page.js"}
    while wanted:
        name = wanted.pop()
        seen.add(name)
        found = {one or other for one, other in IMPORT.findall(files[name].read_text())}
        wanted |= found - seen
    assert "timeline.js" in seen
    assert "record.js" in seen


def test_ui_files_do_not_shadow_shared_files() -> None:
    own = {path.name for path in page.page_files().values() if path.parent != FOLDER}
    assert not own & {path.name for path in FOLDER.iterdir() if path.suffix != ".py"}


def test_ui_has_description_for_every_event() -> None:
    source = page.page_files()["events.js"].read_text()
    sentences = set(re.findall(r'^  "?([a-z-]+)"?: \(', source, re.M))
    told = set(gossip_view._MEMBER_EVENTS.values()) | {"events-lost"}
    with open(gossip_view.__file__) as view:
        told |= set(re.findall(r'_named\(\s*"([a-z-]+)"', view.read()))
    assert len(told) > 12
    assert told <= sentences
