"""The errors of a scenario with the user's own figures."""

from swimnomad.base.user_code.modules import resolve
from swimnomad.features.extensions.views import History
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.spec.problem import Problem, Problems
from swimnomad.scenario.steps.base.survey import Rules


class FigureRules(Rules):
    """Refuses the figures that read what the backend does not have."""

    def cluster_problems(self) -> Problems:
        for figure in map(resolve, self.survey.figures):
            if History in figure.value.views and not capabilities(self.on).runs_protocol:
                text = f"{figure} reads the `History`, which the {self.on} does not keep"
                yield Problem("figures", f"{text}; use --on sim, or list only other `figures`")
