"""Exceptions raised by address templates."""

from __future__ import annotations

from swimnomad.errors import UsageError


class TemplateError(UsageError):
    """A template failed to parse or evaluate. The message includes the position."""


class EvaluationError(UsageError):
    """A template function received an invalid argument. The caller adds the position."""
