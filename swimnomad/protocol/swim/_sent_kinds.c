/* The class SentCounts of sent_kinds.py in C, with the same results.
 *
 * It is called for every datagram of a recorded run. This module is optional: it is built where
 * there is a C compiler.
 */

#define Py_LIMITED_API 0x030B0000
#include <Python.h>
#include <string.h>

enum { KINDS_MAX = 16 };

typedef struct {
    PyObject_HEAD
    PyObject *names;
    Py_ssize_t kind_count;
    long long compound_bytes;
    struct {
        long long messages, bytes, lengths;
    } kinds[KINDS_MAX];
} Counts;

static PyObject *counts_new(PyTypeObject *type, PyObject *arguments, PyObject *Py_UNUSED(named)) {
    PyObject *names;
    if (!PyArg_ParseTuple(arguments, "O!", &PyTuple_Type, &names)) return NULL;
    if (PyTuple_Size(names) > KINDS_MAX) return PyErr_Format(PyExc_ValueError, "too many kinds");
    Counts *self = (Counts *)PyType_GenericAlloc(type, 0); /* all 0 */
    if (self == NULL) return NULL;
    self->names = Py_NewRef(names);
    self->kind_count = PyTuple_Size(names);
    return (PyObject *)self;
}

static void counts_free(Counts *self) {
    PyTypeObject *type = Py_TYPE((PyObject *)self);
    Py_DECREF(self->names);
    PyObject_Free(self);
    Py_DECREF(type);
}

/* Returns `kind` if there is such a kind, else -1 with an exception. */
static long checked(Counts *self, long kind) {
    if (0 <= kind && kind < self->kind_count) return kind;
    if (!PyErr_Occurred()) PyErr_SetString(PyExc_IndexError, "no such kind of message");
    return -1;
}

/* The type byte of a message, or -1 with an exception. */
static long kind_of(Counts *self, PyObject *message, Py_ssize_t *length) {
    char *data;
    if (PyBytes_AsStringAndSize(message, &data, length) < 0) return -1;
    return checked(self, *length ? (unsigned char)data[0] : -1);
}

static PyObject *count_one(Counts *self, long kind, PyObject *size) {
    if (kind < 0) return NULL;
    long bytes = PyLong_AsLong(size);
    if (bytes == -1 && PyErr_Occurred()) return NULL;
    self->kinds[kind].messages++;
    self->kinds[kind].bytes += bytes;
    Py_RETURN_NONE;
}

static PyObject *add(Counts *self, PyObject *const *arguments, Py_ssize_t count) {
    if (count != 2) return PyErr_Format(PyExc_TypeError, "add takes 2 arguments");
    return count_one(self, checked(self, PyLong_AsLong(arguments[0])), arguments[1]);
}

static PyObject *add_datagram(Counts *self, PyObject *const *arguments, Py_ssize_t count) {
    if (count != 3) return PyErr_Format(PyExc_TypeError, "add_datagram takes 3 arguments");
    PyObject *message = arguments[0], *size = arguments[1], *parts = arguments[2];
    Py_ssize_t length, part_count = parts == Py_None ? 1 : PyList_Size(parts);
    if (part_count < 0) return NULL;
    if (part_count == 1) return count_one(self, kind_of(self, message, &length), size);
    for (Py_ssize_t at = 0; at < part_count; at++) {
        long kind = kind_of(self, PyList_GetItem(parts, at), &length);
        if (kind < 0) return NULL;
        self->kinds[kind].messages++;
        self->kinds[kind].lengths += length;
    }
    long bytes = PyLong_AsLong(size);
    if (bytes == -1 && PyErr_Occurred()) return NULL;
    self->compound_bytes += bytes;
    Py_RETURN_NONE;
}

static void share_compounds(Counts *self) {
    long long whole = 0;
    for (int kind = 0; kind < KINDS_MAX; kind++) whole += self->kinds[kind].lengths;
    for (int kind = 0; kind < KINDS_MAX && whole; kind++) {
        long long length = self->kinds[kind].lengths;
        /* The product exceeds 64 bits after some gigabytes. */
        long long share = (long long)((__int128)self->compound_bytes * length / whole);
        self->kinds[kind].bytes += share;
        self->kinds[kind].lengths = 0;
        self->compound_bytes -= share;
        whole -= length;
    }
}

static PyObject *kinds(Counts *self, PyObject *Py_UNUSED(nothing)) {
    share_compounds(self);
    PyObject *found = PyDict_New();
    for (Py_ssize_t kind = 0; found != NULL && kind < self->kind_count; kind++) {
        if (!self->kinds[kind].messages) continue;
        PyObject *pair = Py_BuildValue("LL", self->kinds[kind].messages, self->kinds[kind].bytes);
        if (pair == NULL || PyDict_SetItem(found, PyTuple_GetItem(self->names, kind), pair) < 0)
            Py_CLEAR(found);
        Py_XDECREF(pair);
    }
    return found;
}

static PyObject *take(Counts *self, PyObject *Py_UNUSED(nothing)) {
    PyObject *found = kinds(self, NULL);
    memset(self->kinds, 0, sizeof self->kinds);
    return found;
}

static PyMethodDef methods[] = {
    {"add", (PyCFunction)(void (*)(void))add, METH_FASTCALL, NULL},
    {"add_datagram", (PyCFunction)(void (*)(void))add_datagram, METH_FASTCALL, NULL},
    {"kinds", (PyCFunction)kinds, METH_NOARGS, NULL},
    {"take", (PyCFunction)take, METH_NOARGS, NULL},
    {NULL, NULL, 0, NULL},
};
static PyType_Slot slots[] = {
    {Py_tp_new, counts_new}, {Py_tp_dealloc, counts_free}, {Py_tp_methods, methods}, {0, NULL}};
static PyType_Spec spec = {"swimnomad.protocol.swim._sent_kinds.SentCounts", sizeof(Counts), 0,
                           Py_TPFLAGS_DEFAULT | Py_TPFLAGS_IMMUTABLETYPE, slots};
static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "_sent_kinds"};

PyMODINIT_FUNC PyInit__sent_kinds(void) {
    PyObject *module = PyModule_Create(&definition), *type = PyType_FromSpec(&spec);
    if (module == NULL || type == NULL || PyModule_AddObjectRef(module, "SentCounts", type) < 0)
        Py_CLEAR(module);
    Py_XDECREF(type);
    return module;
}
