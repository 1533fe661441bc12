"""What can be wrong with a template."""

from __future__ import annotations

from swimnomad.errors import UsageError


class TemplateError(UsageError):
    """A template cannot be read or evaluated; the text names the place in it."""


class EvaluationError(UsageError):
    """A function was given something that it cannot use; the caller adds the place."""
