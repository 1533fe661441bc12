"""The decorators with which a user's module defines checks, steps and figures."""

import functools
import inspect
import typing
from collections.abc import Callable
from typing import Any, Concatenate, get_args, overload

from swimnomad.base.user_code.modules import Definition, Role, define
from swimnomad.features.extensions.functions import check_plain, class_of, summary_of, word_for
from swimnomad.features.extensions.own_check import OwnCheck
from swimnomad.features.extensions.results import VIEWS, FigureFunction
from swimnomad.features.extensions.views import History, Members
from swimnomad.scenario.files.own_code.parameters import Seconds
from swimnomad.scenario.results.measures import FigureDefinition, Unit
from swimnomad.scenario.spec.python_values import timed
from swimnomad.scripting.arguments import CheckSpec, StepSpec
lazy from swimnomad.scripting.own_step import Actions, OwnStep


def check[**P](
    function: Callable[Concatenate[Members, P], bool | tuple[bool, str]],
) -> Callable[P, CheckSpec]:
    """Make a check from a function that says whether the member lists are right at one moment.

    The function may also return a text with what it has measured, as the second of a pair. It must
    keep no state. Files name `few_accusers` as `few-accusers`, and give its other parameters as
    arguments. In a script, call the result with those arguments, and pass that to `expect`.
    """
    return _builder(function, "check", class_of(OwnCheck, function, "Members"), CheckSpec)


def step[**P](function: Callable[Concatenate[Actions, P], None]) -> Callable[P, StepSpec]:
    """Make a step from a function that injects faults and waits, as a script does.

    Names and arguments work as for `check`. In a script, pass the call to `Cluster.do`.
    """

    def spec(word: str, arguments: dict[str, object], definition: Definition) -> StepSpec:
        return StepSpec(word, arguments, {}, definition)

    return _builder(function, "step", class_of(OwnStep, function, "Actions"), spec)


def _builder[Spec](
    function: Callable[..., object],
    role: Role,
    kind: Any,  # noqa: ANN401 - a class from `class_of`
    make: Callable[[str, dict[str, object], Definition], Spec],
) -> Callable[..., Spec]:
    """Define a check or a step, and return the function with which a script builds it."""
    signature, hints = (
        inspect.signature(function),
        typing.get_type_hints(function, include_extras=True),
    )
    signature = signature.replace(parameters=list(signature.parameters.values())[1:])

    @functools.wraps(function)
    def build(*args: object, **kwargs: object) -> Spec:
        arguments = {
            word_for(name): timed(value)
            if Seconds in (hints[name], *get_args(hints[name]))
            else value
            for name, value in signature.bind(*args, **kwargs).arguments.items()
        }
        return make(definition.word, arguments, definition)

    kind.DEFINITION = definition = define(build, role, word_for(function.__name__), kind)
    return build


@overload
def figure[F: Callable[..., float | None]](function: F, /) -> F: ...
@overload
def figure[F: Callable[..., float | None]](*, unit: Unit = "") -> Callable[[F], F]: ...
def figure(function: Callable[..., object] | None = None, /, *, unit: Unit = "") -> object:
    """Make a figure from a function that returns a non-negative number for a run, or None.

    The type of each parameter says what the function reads: the `History`, the `Members` at the
    end, or the `Result`. A parameter without a type is the `History`.

    Args:
        function: The function, if the decorator has no arguments.
        unit: `s` for seconds, `%` for a fraction, `count` for a number of events, or empty. A sweep
            gives the mean of a count, and the median of the others.
    """
    if unit not in get_args(Unit):
        raise ValueError(f'unit: expected "s", "%", "count" or "", got {unit!r}')
    if function is None:
        return functools.partial(figure, unit=unit)
    check_plain(function)
    name, hints = function.__name__, typing.get_type_hints(function)
    views = tuple(hints.get(one, History) for one in inspect.signature(function).parameters)
    if not views or not set(views) <= set(VIEWS):
        raise TypeError(f"{name}() needs parameters of the types History, Members or Result")
    about = summary_of(function) or name.replace("_", " ")
    define(function, "figure", name, FigureFunction(function, views, FigureDefinition(unit, about)))
    return function
