"""The kinds of output file."""

from typing import NamedTuple


class OutputKind(NamedTuple):
    """A kind of output file."""

    name: str
    """A noun phrase for messages, which is also stored in the file's seal."""
    is_repeatable: bool = True
    """Whether a command can produce such a file again, so that a later one may replace it."""
    needs_new_path: bool = False
    """Whether it is refused where a file exists, because later commands read it by its name."""
    is_private: bool = False
    """Whether only its owner may read it."""
    is_log: bool = False
    """Whether it is useful while it grows, and after its writer was killed."""

    def of_real_agents(self) -> OutputKind:
        """Return the same kind of file for a run that cannot be repeated exactly."""
        return self._replace(name=f"{self.name} on real agents", is_repeatable=False)


# --- results --------------------------------------------------------------------------------------

RUN_JSON = OutputKind("result of `run`")
RUN_TEXT = OutputKind("text report")
JUNIT = OutputKind("JUnit report")
COMPARISON_JSON = OutputKind("result of `compare`").of_real_agents()
SWEEP_JSON = OutputKind("JSON table of `sweep`")
SWEEP_CSV = OutputKind("CSV table of `sweep`")
SWEEP_PARQUET = OutputKind("Parquet table of `sweep`")
TUNE_JSON = OutputKind("result of `tune`")
DIAGNOSIS_JSON = OutputKind("result of `diagnose`")
PROBE_JSON = OutputKind("result of `probe`")

# --- pages ----------------------------------------------------------------------------------------

RUN_PAGE = OutputKind("report of a run")
OVERVIEW_PAGE = OutputKind("overview")
TUNE_PAGE = OutputKind("report of `tune`")
DIAGNOSIS_PAGE = OutputKind("report of `diagnose`")
PROBE_PAGE = OutputKind("report of `probe`")

# --- what a simulation logs -----------------------------------------------------------------------

SIMULATED_RECORD = OutputKind("record of a simulation", is_log=True)
SIMULATED_JOURNAL = OutputKind("journal of a simulation", is_private=True, is_log=True)
SIMULATED_LOG = OutputKind("log of a simulation", is_log=True)
PACKET_TRACE = OutputKind("packet trace", is_log=True)
SIMULATED_CAPTURE = OutputKind("capture of a simulation", is_private=True, is_log=True)

# --- what cannot be produced again ----------------------------------------------------------------

AGENT_JOURNAL = OutputKind("journal of an agent", is_repeatable=False, is_private=True, is_log=True)
AGENT_LOG = OutputKind("log of an agent", is_repeatable=False)

# --- what later commands read ---------------------------------------------------------------------

REAL_RECORD = OutputKind(
    "record of real agents", is_repeatable=False, needs_new_path=True, is_log=True
)
CLUSTER_STATE = OutputKind("saved cluster state", is_repeatable=False, needs_new_path=True)
SNAPSHOT = OutputKind("snapshot", is_repeatable=False, needs_new_path=True, is_private=True)
SCENARIO = OutputKind("scenario", needs_new_path=True)
NETWORK = OutputKind("network description", needs_new_path=True)

# Only `tls --force` replaces these two.
CERTIFICATE = OutputKind("certificate", needs_new_path=True)
PRIVATE_KEY = OutputKind("private key", needs_new_path=True, is_private=True)
