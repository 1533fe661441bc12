"""Periodic fake jobs and their children."""

import datetime
import zoneinfo

import pytest

from swimnomad.nomad.api.fields import NANOSECONDS
from swimnomad.nomad.jobs import periodic as launching
from swimnomad.nomad.jobs import registration
from swimnomad.nomad.jobs.cron import Periodic, next_launch
from swimnomad.nomad.state.store import StateStore
from tests.live.http.job_support import JobSite, job
from tests.live.http.test_state_endpoints import refused

EACH_MINUTE = "* * * * *"
WITH_ZONES = pytest.mark.skipif(
    "America/New_York" not in zoneinfo.available_timezones(), reason="needs a time zone database"
)


def periodic(spec=EACH_MINUTE, **block):
    return job(1, Type="batch", Periodic={"Spec": spec, **block})


async def children(site):
    return [one for one in await site.read("jobs") if one["ParentID"] == "web"]


@pytest.mark.parametrize(
    ("spec", "zone", "expected"),
    [
        ("*/30 * * * *", "", "2027-03-13T12:30:00"),
        ("@daily", "UTC", "2027-03-14T00:00:00"),
        ("5 4 * * ? *", "", "2027-03-14T04:05:00"),
        ("*/20 * * * * * *", "", "2027-03-13T12:00:20"),
        ("0 0 L * *", "", "2027-03-31T00:00:00"),
        # Daylight saving time starts that night.
        pytest.param("0 6 * * *", "America/New_York", "2027-03-14T10:00:00", marks=WITH_ZONES),
    ],
)
def test_cron_expressions_match_nomad(spec, zone, expected):
    now, due = (
        int(datetime.datetime.fromisoformat(f"{text}Z").timestamp()) * NANOSECONDS
        for text in ("2027-03-13T12:00:00", expected)
    )
    assert next_launch(Periodic(spec=spec, time_zone=zone), now) == due


def launches(spec, zone, after, count):
    """Return the next launches as wall-clock times with their UTC offset."""
    now = int(datetime.datetime.fromisoformat(after).timestamp()) * NANOSECONDS
    found = []
    for _ in range(count):
        now = next_launch(Periodic(spec=spec, time_zone=zone), now)
        clock = zoneinfo.ZoneInfo(zone) if zone else datetime.UTC
        found.append(f"{datetime.datetime.fromtimestamp(now // NANOSECONDS, clock):%d %H:%M%z}")
    return found


# The next two tests take their expected values from hashicorp/cronexpr v1.1.1.
@WITH_ZONES
@pytest.mark.parametrize(
    ("spec", "zone", "after", "expected"),
    [
        ("30 2 * * *", "America/New_York", "03-13T00", ["13 02:30-0500", "15 02:30-0400"]),
        ("30 1 * * *", "America/New_York", "11-07T00", ["07 01:30-0400", "07 01:30-0500"]),
        ("45 * * * *", "Europe/Berlin", "10-31T00", ["31 02:45+0200", "31 02:45+0100"]),
        ("30 2 31 10 *", "Europe/Berlin", "01-01T00", ["31 02:30+0200", "31 02:30+0100"]),
        ("0 0 * * SUN", "America/Santiago", "09-01T00", ["12 00:00-0300", "19 00:00-0300"]),
        ("0 2 * * *", "Australia/Lord_Howe", "04-03T00", ["04 02:00+1030", "05 02:00+1030"]),
    ],
)
def test_daylight_saving_skips_and_repeats_launches(spec, zone, after, expected):
    assert launches(spec, zone, f"2027-{after}:00Z", 2) == expected


@pytest.mark.parametrize(
    ("day", "weekday", "expected"),
    [
        ("10", "MON", [8, 10, 15, 22]),
        ("*/10", "MON", [8, 11, 15, 21]),
        ("10", "*/6", [6, 7, 10, 13]),
        ("*,3", "Monday", [8, 15, 22, 29]),
        ("?", "1/3", [4, 8, 11, 15]),
        ("?", "5-7", [5, 6, 12, 13]),
        ("?", "FRI-SUN", [5, 6, 12, 13]),
        ("?", "SUN#2,friL", [14, 26, 11, 30]),
    ],
)
def test_cron_day_fields_match_nomad(day, weekday, expected):
    found = launches(f"0 0 {day} * {weekday}", "", "2027-03-01T12:00Z", 4)  # a Monday
    assert [int(launch[:2]) for launch in found] == expected


async def test_each_launch_creates_child_job_and_parent_never_runs():
    one = JobSite()
    assert (await one.write("jobs", periodic()))["EvalID"] == ""
    assert await one.read("evaluations") == []
    for _ in range(3):
        await one.settle(60)
    await one.settle(2)
    found = await children(one)
    times = [int(child["ID"].removeprefix("web/periodic-")) for child in found]
    assert [time - times[0] for time in times] == [0, 60, 120]
    assert times[0] % 60 == 0
    assert {ev["TriggeredBy"] for ev in await one.read("evaluations")} == {"periodic-job"}
    parent = (await one.read("jobs"))[0]
    assert (parent["Periodic"], parent["Status"]) == (True, "running")
    assert parent["JobSummary"]["Children"] == {"Pending": 0, "Running": 0, "Dead": 3}
    restored = StateStore()
    restored.restore(one.state.snapshot())
    assert restored.work.records() == one.state.work.records()


async def test_missed_launches_are_coalesced_and_not_repeated_after_gc():
    one = JobSite()
    await one.write("jobs", periodic())
    await one.settle(600)
    assert len(await children(one)) == 1
    await one.settle(2)
    await one.write("system/gc")
    assert [found["ID"] for found in await one.read("jobs")] == ["web"]


@pytest.mark.parametrize(("block", "count"), [({}, 3), ({"ProhibitOverlap": True}, 1)])
async def test_child_jobs_overlap_unless_prohibit_overlap_is_set(block, count):
    one = JobSite(0)
    await one.write("jobs", periodic(**block))
    for _ in range(3):
        await one.settle(60)
    assert [child["Status"] for child in await children(one)] == ["pending"] * count


async def test_stopped_or_disabled_job_is_not_launched():
    stopped, disabled = JobSite(), JobSite()
    await stopped.write("jobs", periodic())
    await stopped.write("job/web", method="DELETE")
    await disabled.write("jobs", periodic(Enabled=False))
    for one in (stopped, disabled):
        await one.settle(120)
        assert await children(one) == []
        assert "non-tracked job" in (await refused(one, "PUT", "/v1/job/web/periodic/force"))[1]


async def test_only_recent_finished_child_jobs_are_retained(monkeypatch):
    monkeypatch.setattr(launching, "CHILDREN_KEPT", 2)
    one = JobSite()
    await one.write("jobs", periodic())
    for _ in range(6):
        await one.settle(58)
        await one.settle(2)
    assert len(one.state.work.job_ids()) == 4  # the parent, two old children and the last one


async def test_rejected_child_is_retried_at_next_launch(monkeypatch):
    monkeypatch.setattr(registration, "JOBS_MAX", 1)
    one = JobSite()
    await one.write("jobs", periodic("* * * * *"))
    await one.settle(60)
    monkeypatch.setattr(registration, "JOBS_MAX", 2)
    await one.settle()
    assert await children(one) == []
    await one.settle(60)
    assert len(await children(one)) == 1


async def test_launch_can_be_forced_and_plan_shows_next_launch():
    one = JobSite()
    planned = await one.write("job/web/plan", periodic("@yearly"))
    assert planned["NextPeriodicLaunch"].endswith("-01-01T00:00:00Z")
    assert not planned["NextPeriodicLaunch"].startswith("0001")
    await one.write("jobs", periodic("@yearly"))
    forced = await one.write("job/web/periodic/force")
    (child,) = await children(one)
    assert (await one.read(f"evaluation/{forced['EvalID']}"))["JobID"] == child["ID"]
    assert await one.running("JobID") == [child["ID"]]


async def test_operations_are_rejected_on_periodic_type_mismatch():
    one = JobSite()
    await one.write("jobs", periodic())
    await one.write("jobs", job(ID="plain", Type="batch"))
    for path, body, text in (
        ("jobs", job(Type="batch"), "cannot update periodic job to being non-periodic"),
        ("job/web/evaluate", None, "can't evaluate periodic job"),
        ("job/plain/periodic/force", None, "can't force launch non-periodic job"),
        ("job/none/periodic/force", None, "job not found"),
    ):
        assert await refused(one, "PUT", f"/v1/{path}", body) == (500, text)


INVALID_JOBS = [
    (job(Periodic={"Spec": EACH_MINUTE}), 'only be used with "batch"'),
    (periodic(""), "Must specify a spec"),
    (periodic("61 * * * *"), "Invalid cron spec"),
    (periodic("* * *"), "Invalid cron spec"),
    (periodic("* * * * * 2030"), "fake jobs only support * in the year field"),
    (periodic("1," * 200 + "1 * * * *"), "more than 256 characters"),
    (periodic(SpecType="other"), "Unknown periodic specification type"),
    (periodic(TimeZone="Nowhere/Town"), "Invalid time zone"),
    (periodic(TimeZone="../zone"), "Invalid time zone"),
    (job(ID="x" * 45, Type="batch", Periodic={"Spec": EACH_MINUTE}), "longer than 44 bytes"),
]


async def test_invalid_periodic_job_is_rejected_with_reason():
    one = JobSite()
    for body, text in INVALID_JOBS:
        status, said = await refused(one, "PUT", "/v1/jobs", body)
        assert (status, text in said) == (500, True), (text, said)


async def test_multiple_cron_expressions_use_earliest_launch_time():
    hour = 3600 * NANOSECONDS
    both = Periodic(specs=("0 7 * * *", "0 3 * * *"))
    assert [next_launch(both, after * hour) // hour for after in (0, 3, 7)] == [3, 7, 27]
    site = JobSite()
    for body, text in [
        (periodic(Specs=["@daily"]), "Only cron or crons may be used"),
        (periodic("", Specs=["@daily", "x"]), 'Invalid cron spec "x"'),
        (periodic("", Specs=["@daily"] * 9), "at most 8 cron expressions"),
    ]:
        assert text in (await refused(site, "PUT", "/v1/jobs", body))[1]
    await site.write("jobs", periodic("", Specs=["@yearly", EACH_MINUTE]))
    await site.settle(60)
    assert len(await children(site)) == 1
