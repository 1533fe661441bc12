"""Teaches Numba to use `ctypes` structs and tables with the syntax that they have in Python.

A struct or a table is a single pointer in compiled code. Numba's own arrays would be passed as
seven words each and be reference-counted, which costs more than most of the short functions.
Integers of any width are read as 64 bits, so arithmetic gives the same results as in Python.
"""

import ctypes
import operator
from typing import Any

from llvmlite import ir
from numba import types
from numba.core import cgutils
from numba.core.typing.templates import AbstractTemplate, AttributeTemplate, infer_global
from numba.extending import (
    infer_getattr,
    intrinsic,
    lower_builtin,
    lower_getattr_generic,
    lower_setattr_generic,
    models,
    register_model,
)

from swimnomad.sim.model.loops.layout import Pool
from swimnomad.sim.model.loops.structs import prefetch

_ADDRESS = ir.IntType(8).as_pointer()
_NUMBERS = {
    ctypes.c_bool: types.boolean,
    ctypes.c_int8: types.int8,
    ctypes.c_int16: types.int16,
    ctypes.c_uint16: types.uint16,
    ctypes.c_int32: types.int32,
    ctypes.c_int64: types.int64,
    ctypes.c_float: types.float32,
    ctypes.c_double: types.float64,
}


class Pointer(types.Type):
    """The address of a struct, or of the first item of a table."""

    def __init__(self, target: Any) -> None:
        self.target = target
        is_nested = issubclass(target, ctypes._Pointer)
        super().__init__(f"*{target._type_.__name__}" if is_nested else target.__name__)

    def field(self, name: str) -> tuple[Any, int]:
        """Return the C type and the offset of a field of the struct."""
        field = getattr(self.target, name)
        return field.type, field.offset


@register_model(Pointer)
class _PointerModel(models.PrimitiveModel):
    def __init__(self, manager: Any, kind: Pointer) -> None:
        super().__init__(manager, kind, _ADDRESS)


def _numba_type(c_type: Any) -> Any:
    """Return the type that a field or an item has once it is read."""
    if c_type is ctypes.c_float:
        return types.float64
    if c_type in _NUMBERS:
        return types.int64 if isinstance(_NUMBERS[c_type], types.Integer) else _NUMBERS[c_type]
    return Pointer(c_type if issubclass(c_type, ctypes.Structure) else c_type._type_)


def _set_alias_class(builder: Any, access: Any, name: str) -> None:
    """Tell LLVM that a load or a store never overlaps one with another name.

    It would otherwise read the address and the size of each table again after every store.
    """
    add, offset = builder.module.add_metadata, ir.IntType(64)(0)
    alias_class = add([name, add(["pool"]), offset])
    access.set_metadata("tbaa", add([alias_class, alias_class, offset]))


def _read(context: Any, builder: Any, address: Any, c_type: Any, name: str) -> Any:
    if c_type in _NUMBERS:
        stored = _NUMBERS[c_type]
        data = builder.load(builder.bitcast(address, context.get_data_type(stored).as_pointer()))
        _set_alias_class(builder, data, name)
        value = context.data_model_manager[stored].from_data(builder, data)
        return context.cast(builder, value, stored, _numba_type(c_type))
    if issubclass(c_type, ctypes._Pointer):
        address = builder.load(builder.bitcast(address, _ADDRESS.as_pointer()))
        _set_alias_class(builder, address, name)
    return address


def _write(
    context: Any, builder: Any, address: Any, c_type: Any, name: str, value: Any, kind: Any
) -> None:
    if c_type in _NUMBERS:
        stored = _NUMBERS[c_type]
        value = context.cast(builder, value, kind, stored)
        data = context.data_model_manager[stored].as_data(builder, value)
        store = builder.store(data, builder.bitcast(address, data.type.as_pointer()))
        _set_alias_class(builder, store, name)
    else:
        words = ir.VectorType(ir.IntType(32), ctypes.sizeof(c_type) // 4).as_pointer()
        copy = builder.load(builder.bitcast(value, words), align=4)
        builder.store(copy, builder.bitcast(address, words), align=4)


def _offset(builder: Any, address: Any, index: Any, size: int = 1) -> Any:
    distance = builder.mul(index, ir.Constant(index.type, size))
    return builder.gep(address, [distance], inbounds=True)


@infer_getattr
class _Fields(AttributeTemplate):
    key = Pointer

    def generic_resolve(self, kind: Pointer, name: str) -> Any:
        return _numba_type(kind.field(name)[0])


@lower_getattr_generic(Pointer)
def _get_field(context: Any, builder: Any, kind: Pointer, address: Any, name: str) -> Any:
    c_type, offset = kind.field(name)
    address = _offset(builder, address, ir.IntType(64)(offset))
    return _read(context, builder, address, c_type, f"{kind}+{offset}")


@lower_setattr_generic(Pointer)
def _set_field(context: Any, builder: Any, signature: Any, arguments: Any, name: str) -> None:
    kind, value_kind = signature.args
    c_type, offset = kind.field(name)
    address = _offset(builder, arguments[0], ir.IntType(64)(offset))
    _write(context, builder, address, c_type, f"{kind}+{offset}", arguments[1], value_kind)


@infer_global(operator.getitem)
class _GetItem(AbstractTemplate):
    def generic(self, arguments: Any, _: Any) -> Any:
        table = arguments[0]
        return _numba_type(table.target)(table, types.int64) if isinstance(table, Pointer) else None


@infer_global(operator.setitem)
class _SetItem(AbstractTemplate):
    def generic(self, arguments: Any, _: Any) -> Any:
        table, _, value = arguments
        return types.none(table, types.int64, value) if isinstance(table, Pointer) else None


@lower_builtin(operator.getitem, Pointer, types.int64)
def _get_item(context: Any, builder: Any, signature: Any, arguments: Any) -> Any:
    c_type = signature.args[0].target
    address = _offset(builder, arguments[0], arguments[1], ctypes.sizeof(c_type))
    return _read(context, builder, address, c_type, signature.args[0].name)


@lower_builtin(operator.setitem, Pointer, types.int64, types.Any)
def _set_item(context: Any, builder: Any, signature: Any, arguments: Any) -> None:
    c_type = signature.args[0].target
    address = _offset(builder, arguments[0], arguments[1], ctypes.sizeof(c_type))
    _write(
        context, builder, address, c_type, signature.args[0].name, arguments[2], signature.args[2]
    )


@infer_global(prefetch)
class _Prefetch(AbstractTemplate):
    def generic(self, arguments: Any, _: Any) -> Any:
        return types.none(*arguments)


@lower_builtin(prefetch, Pointer)
def _prefetch(context: Any, builder: Any, _: Any, arguments: Any) -> Any:
    word = ir.IntType(32)
    kind = ir.FunctionType(ir.VoidType(), [_ADDRESS, word, word, word])
    function = cgutils.get_or_insert_function(builder.module, kind, "llvm.prefetch.p0")
    for_reading, into_all_caches, as_data = word(0), word(3), word(1)
    builder.call(function, [*arguments, for_reading, into_all_caches, as_data])
    return context.get_dummy_value()


@intrinsic
def pool_at(_: Any, address: Any) -> Any:
    """Return the `Pool` at an address."""
    signature = Pointer(Pool)(types.int64)
    return signature, lambda context, builder, _, arguments: builder.inttoptr(*arguments, _ADDRESS)
