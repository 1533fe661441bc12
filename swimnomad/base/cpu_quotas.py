"""The CPU quotas of Linux cgroups, which the simulator imitates."""

PERIOD = 100_000
"""The kernel's default period, in microseconds."""
QUOTA_MIN, PERIOD_MAX = 1_000, 1_000_000
"""The kernel's minimum quota and maximum period, in microseconds."""
SHARE_MIN = QUOTA_MIN / PERIOD_MAX
"""The smallest fraction of a CPU that a cgroup can be limited to."""


def quota_of(share: float) -> tuple[int, int]:
    """Return the quota and period in microseconds for a fraction of a CPU.

    A fraction too small for the default period gets a longer period.
    """
    period = min(PERIOD_MAX, max(PERIOD, round(QUOTA_MIN / share)))
    return max(QUOTA_MIN, round(share * period)), period
