"""Compiles the loops into an object file. Importing this module requires Numba.

Numba normally optimizes each function together with all that it calls. With many short functions,
that repeats most of the work a dozen times. Here, each `@loop` function gets the signature in its
annotations, and is added to the code of the outermost function, which is optimized once.
"""

from collections.abc import Callable
from typing import Any, get_type_hints

from numba import types
from numba.core import compiler
from numba.core.compiler_lock import global_compiler_lock
from numba.core.registry import cpu_target
from numba.core.typing.templates import ConcreteTemplate, infer_global
from numba.extending import lower_builtin

from swimnomad.sim.model.loops.dispatch import advance
from swimnomad.sim.model.loops.pointers import Pointer, pool_at
from swimnomad.sim.model.loops.structs import LOOPS

_TYPES = {int: types.int64, float: types.float64, bool: types.boolean, type(None): types.none}


def advance_at(address: int, until: float) -> bool:
    """Call `advance` for the pool at an address."""
    return advance(pool_at(address), until)


@global_compiler_lock
def compile_loops() -> tuple[bytes, bytes]:
    """Return the symbol of `advance_at`, and an object file that needs only the C library."""
    context = cpu_target.target_context
    library = context.codegen().create_library("model")
    library.enable_object_caching()
    signature = (types.int64, types.float64), types.boolean
    compiled = _compile(context, library, advance_at, *signature)
    library.finalize()
    _, _, (code, _) = library.serialize_using_object_code()
    return compiled.fndesc.llvm_func_name.encode(), code


def _compile(context: Any, library: Any, function: Any, arguments: Any, result: Any) -> Any:
    """Add a function to a library, without the wrappers through which Python would call it."""
    flags = compiler.Flags()
    flags.no_compile = flags.no_cpython_wrapper = flags.no_cfunc_wrapper = True
    flags.error_model = "numpy"
    typing = context.typing_context
    return compiler.compile_extra(typing, context, function, arguments, result, flags, {}, library)


def _hide_functions(library: Any, besides: str) -> None:
    """Tell LLVM that it sees all calls, so that it can inline more and return in registers."""
    for function in library.get_defined_functions():
        if function.name != besides:
            function.linkage = "internal"


def _register(function: Callable[..., object]) -> None:
    """Let compiled code call a function."""
    *arguments, result = (
        _TYPES.get(hint) or Pointer(hint) for hint in get_type_hints(function).values()
    )
    compiled: dict[object, Any] = {}

    @infer_global(function)
    class Call(ConcreteTemplate):
        cases = (result(*arguments),)

    @lower_builtin(function, *arguments)
    def call(context: Any, builder: Any, signature: Any, values: Any) -> Any:
        if (library := context.active_code_library) not in compiled:
            compiled[library] = _compile(context, library, function, tuple(arguments), result)
            if function is advance:
                _hide_functions(library, besides=compiled[library].fndesc.llvm_func_name)
        description = compiled[library].fndesc
        return context.call_internal_no_propagate(builder, description, signature, values)[1]


for _function in LOOPS:
    _register(_function)
