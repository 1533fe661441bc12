/* The classes Schedule and Timers of schedule.py in C, with the same order of actions.
 *
 * Every probe sets three timers and sends two datagrams, so in Python the heap is a quarter of a
 * quiet run. This module is optional: it is built where there is a C compiler.
 */

#define Py_LIMITED_API 0x030F0000
#include <Python.h>
#include <stddef.h>
#include <stdint.h>

typedef struct {
    double time;
    uint64_t sequence;
    PyObject *given_time; /* as it was given: journals write 1 and 1.0 differently */
    PyObject *action;     /* of a timer, its Timers */
    PyObject *arguments;  /* of a timer, its setting */
    PyObject *key;        /* nullptr unless it is a timer */
    long changes;
} Entry;

typedef struct {
    PyObject_HEAD
    PyObject *now;
    long long executed;
    uint64_t sequence;
    Entry *heap;
    Py_ssize_t count, capacity;
} Schedule;

typedef struct {
    PyObject_HEAD
    Schedule *schedule;
    PyObject *fire, *settings;
    long changes;
} Timers;

static PyObject *timers_type, *timer_name;

/* --- the heap --------------------------------------------------------------------------------- */

static int is_before(const Entry *one, const Entry *other) {
    return one->time < other->time || (one->time == other->time && one->sequence < other->sequence);
}

static void release(Entry entry) {
    Py_DECREF(entry.given_time);
    Py_DECREF(entry.action);
    Py_DECREF(entry.arguments);
    Py_XDECREF(entry.key);
}

/* Moves the gap at `place` up until the entry belongs there. */
static void sift_up(Entry *heap, Py_ssize_t place, Entry entry) {
    for (; place > 0 && is_before(&entry, &heap[(place - 1) / 2]); place = (place - 1) / 2)
        heap[place] = heap[(place - 1) / 2];
    heap[place] = entry;
}

/* Adds an entry, of which the caller keeps its own references. Returns None, or nullptr. */
static PyObject *push(Schedule *self, Entry entry) {
    entry.time = PyFloat_AsDouble(entry.given_time);
    if (entry.time == -1.0 && PyErr_Occurred()) return nullptr;
    double now = PyFloat_AsDouble(self->now);
    if (entry.time < now) entry.time = now, entry.given_time = self->now;
    if (self->count == self->capacity) {
        Py_ssize_t larger = 2 * self->capacity + 64;
        Entry *heap = PyMem_Realloc(self->heap, (size_t)larger * sizeof(Entry));
        if (heap == nullptr) return PyErr_NoMemory();
        self->heap = heap, self->capacity = larger;
    }
    entry.sequence = ++self->sequence;
    Py_INCREF(entry.given_time);
    Py_INCREF(entry.action);
    Py_INCREF(entry.arguments);
    Py_XINCREF(entry.key);
    sift_up(self->heap, self->count++, entry);
    Py_RETURN_NONE;
}

/* Takes the first entry out; its references are the caller's. */
static Entry pop(Schedule *self) {
    Entry *heap = self->heap, first = heap[0];
    Py_ssize_t count = --self->count, place = 0;
    /* The last entry is a late one, so it is quicker to look for its place from below. */
    for (Py_ssize_t child; (child = 2 * place + 1) < count; place = child) {
        child += child + 1 < count && is_before(&heap[child + 1], &heap[child]);
        heap[place] = heap[child];
    }
    if (count > 0) sift_up(heap, place, heap[count]);
    return first;
}

/* Drops cancelled timers from the top. Returns whether an entry is left; -1 with an exception. */
static int has_first(Schedule *self) {
    while (self->count > 0) {
        if (self->heap->key == nullptr) return 1;
        Entry first = *self->heap;
        Timers *timers = (Timers *)first.action;
        PyObject *setting = PyDict_GetItemWithError(timers->settings, first.key);
        if (setting == first.arguments && first.changes == timers->changes) return 1;
        if (setting == nullptr && PyErr_Occurred()) return -1;
        release(pop(self));
    }
    return 0;
}

static void set_now(Schedule *self, PyObject *time) {
    PyObject *before = self->now;
    self->now = Py_NewRef(time);
    Py_DECREF(before);
}

/* Returns 0 if the action has raised. */
static int run_first(Schedule *self) {
    Entry entry = pop(self);
    set_now(self, entry.given_time);
    self->executed++;
    PyObject *result =
        entry.key == nullptr
            ? PyObject_Call(entry.action, entry.arguments, nullptr)
            : PyObject_CallFunctionObjArgs(((Timers *)entry.action)->fire, entry.arguments,
                                           nullptr);
    release(entry);
    Py_XDECREF(result);
    return result != nullptr;
}

/* --- Timers ----------------------------------------------------------------------------------- */

static PyObject *timers_set(Timers *self, PyObject *const *given, Py_ssize_t count) {
    if (count != 2) return PyErr_Format(PyExc_TypeError, "set takes a setting and a time");
    PyObject *key = PyObject_GetAttr(given[0], timer_name), *result = nullptr;
    if (key == nullptr) return nullptr;
    Entry entry = {.given_time = given[1], .action = (PyObject *)self, .arguments = given[0],
                   .key = key, .changes = self->changes};
    if (PyDict_SetItem(self->settings, key, given[0]) == 0) result = push(self->schedule, entry);
    Py_DECREF(key);
    return result;
}

/* Needs no tp_clear: a cycle also runs through the schedule's heap or the owner of `fire`. */
static int timers_traverse(Timers *self, visitproc visit, void *arg) {
    Py_VISIT(Py_TYPE((PyObject *)self));
    Py_VISIT(self->schedule);
    Py_VISIT(self->fire);
    Py_VISIT(self->settings);
    return 0;
}

static void timers_free(Timers *self) {
    PyTypeObject *type = Py_TYPE((PyObject *)self);
    PyObject_GC_UnTrack(self);
    Py_XDECREF((PyObject *)self->schedule);
    Py_XDECREF(self->fire);
    Py_XDECREF(self->settings);
    PyObject_GC_Del(self);
    Py_DECREF(type);
}

/* --- Schedule --------------------------------------------------------------------------------- */

static PyObject *at(Schedule *self, PyObject *const *given, Py_ssize_t count) {
    if (count < 2) return PyErr_Format(PyExc_TypeError, "at takes a time and an action");
    PyObject *arguments = PyTuple_New(count - 2);
    if (arguments == nullptr) return nullptr;
    for (Py_ssize_t place = 2; place < count; place++)
        PyTuple_SetItem(arguments, place - 2, Py_NewRef(given[place]));
    Entry entry = {.given_time = given[0], .action = given[1], .arguments = arguments};
    PyObject *result = push(self, entry);
    Py_DECREF(arguments);
    return result;
}

static PyObject *new_timers(Schedule *self, PyObject *fire) {
    Timers *timers = (Timers *)PyType_GenericAlloc((PyTypeObject *)timers_type, 0);
    if (timers == nullptr) return nullptr;
    timers->schedule = (Schedule *)Py_NewRef((PyObject *)self);
    timers->fire = Py_NewRef(fire);
    if ((timers->settings = PyDict_New()) == nullptr) Py_CLEAR(timers);
    return (PyObject *)timers;
}

static PyObject *next_time(Schedule *self, PyObject *Py_UNUSED(nothing)) {
    int found = has_first(self);
    return found < 0 ? nullptr : Py_NewRef(found ? self->heap->given_time : Py_None);
}

static PyObject *step(Schedule *self, PyObject *Py_UNUSED(nothing)) {
    int found = has_first(self);
    return found < 0 || (found && !run_first(self)) ? nullptr : PyBool_FromLong(found);
}

static PyObject *run_until(Schedule *self, PyObject *time) {
    double end = PyFloat_AsDouble(time);
    if (end == -1.0 && PyErr_Occurred()) return nullptr;
    int found;
    while ((found = has_first(self)) > 0 && self->heap->time <= end)
        if (!run_first(self) || PyErr_CheckSignals() < 0) return nullptr;
    if (found < 0) return nullptr;
    if (end > PyFloat_AsDouble(self->now)) set_now(self, time);
    Py_RETURN_NONE;
}

static PyObject *schedule_new(PyTypeObject *type, PyObject *arguments, PyObject *named) {
    Schedule *self = (Schedule *)PyType_GenericNew(type, arguments, named);
    if (self != nullptr && (self->now = PyFloat_FromDouble(0.0)) == nullptr) Py_CLEAR(self);
    return (PyObject *)self;
}

static int schedule_traverse(Schedule *self, visitproc visit, void *arg) {
    Py_VISIT(Py_TYPE((PyObject *)self));
    for (Py_ssize_t place = 0; place < self->count; place++) {
        Py_VISIT(self->heap[place].action);
        Py_VISIT(self->heap[place].arguments);
        Py_VISIT(self->heap[place].key);
    }
    return 0;
}

static int schedule_clear(Schedule *self) {
    while (self->count > 0) release(self->heap[--self->count]);
    return 0;
}

static void schedule_free(Schedule *self) {
    PyTypeObject *type = Py_TYPE((PyObject *)self);
    PyObject_GC_UnTrack(self);
    schedule_clear(self);
    Py_XDECREF(self->now);
    PyMem_Free(self->heap);
    PyObject_GC_Del(self);
    Py_DECREF(type);
}

/* --- the module ------------------------------------------------------------------------------- */

enum { FLAGS = Py_TPFLAGS_DEFAULT | Py_TPFLAGS_IMMUTABLETYPE | Py_TPFLAGS_HAVE_GC };

static PyMethodDef timers_methods[] = {
    {"set", (PyCFunction)(void (*)(void))timers_set, METH_FASTCALL, nullptr},
    {},
};
static PyMemberDef timers_members[] = {
    {"settings", Py_T_OBJECT_EX, offsetof(Timers, settings), Py_READONLY, nullptr},
    {"changes", Py_T_LONG, offsetof(Timers, changes), 0, nullptr},
    {},
};
static PyType_Slot timers_slots[] = {
    {Py_tp_dealloc, timers_free},    {Py_tp_traverse, timers_traverse},
    {Py_tp_methods, timers_methods}, {Py_tp_members, timers_members},
    {},
};
static PyType_Spec timers_spec = {"swimnomad.sim._schedule.Timers", sizeof(Timers), 0,
                                  FLAGS | Py_TPFLAGS_DISALLOW_INSTANTIATION, timers_slots};

static PyMethodDef methods[] = {
    {"at", (PyCFunction)(void (*)(void))at, METH_FASTCALL, nullptr},
    {"timers", (PyCFunction)new_timers, METH_O, nullptr},
    {"next_time", (PyCFunction)next_time, METH_NOARGS, nullptr},
    {"step", (PyCFunction)step, METH_NOARGS, nullptr},
    {"run_until", (PyCFunction)run_until, METH_O, nullptr},
    {},
};
static PyMemberDef members[] = {
    {"now", Py_T_OBJECT_EX, offsetof(Schedule, now), Py_READONLY, nullptr},
    {"executed", Py_T_LONGLONG, offsetof(Schedule, executed), Py_READONLY, nullptr},
    {},
};
static PyType_Slot slots[] = {
    {Py_tp_new, schedule_new},     {Py_tp_dealloc, schedule_free}, {Py_tp_clear, schedule_clear},
    {Py_tp_methods, methods},      {Py_tp_members, members},
    {Py_tp_traverse, schedule_traverse},
    {},
};
static PyType_Spec spec = {"swimnomad.sim._schedule.Schedule", sizeof(Schedule), 0, FLAGS, slots};
static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "_schedule", .m_size = -1};

PyMODINIT_FUNC PyInit__schedule(void) {
    if ((timer_name = PyUnicode_InternFromString("timer")) == nullptr) return nullptr;
    if ((timers_type = PyType_FromSpec(&timers_spec)) == nullptr) return nullptr;
    PyObject *module = PyModule_Create(&definition), *type = PyType_FromSpec(&spec);
    if (module == nullptr || type == nullptr || PyModule_AddObjectRef(module, "Schedule", type) < 0)
        Py_CLEAR(module);
    Py_XDECREF(type);
    return module;
}
