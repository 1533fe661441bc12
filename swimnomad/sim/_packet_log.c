/* The class PacketLog of packet_log.py in C, with the same results.
 *
 * Python objects that are kept for some seconds have left the processor's cache when they are
 * freed, and slow down whoever gets their memory next. So packets are copied into two arrays here.
 * This module is optional: it is built where there is a C compiler.
 */

#define Py_LIMITED_API 0x030B0000
#include <Python.h>
#include <math.h>
#include <string.h>

enum { COPIED_BYTES_MAX = 2048 };

typedef struct {
    double sent, arrived; /* NAN if it is lost */
    PyObject *source, *to, *way;
    PyObject *long_data;  /* NULL if the bytes were copied */
    Py_ssize_t start;     /* of the copy, counted from the first byte that was ever noted */
    int length, is_taken;
} Packet;

typedef struct {
    PyObject_HEAD
    Packet *packets;
    Py_ssize_t count, capacity, forgotten;
    char *bytes;
    Py_ssize_t byte_count, byte_capacity, bytes_forgotten;
} Log;

/* The array with room for `needed` items, or NULL with an exception. */
static void *with_room(void *array, Py_ssize_t *capacity, Py_ssize_t needed, size_t item_size) {
    if (needed < *capacity) return array;
    Py_ssize_t larger = 2 * needed + 64;
    array = PyMem_Realloc(array, (size_t)larger * item_size);
    if (array == NULL) return PyErr_NoMemory();
    *capacity = larger;
    return array;
}

static int has_arguments(Py_ssize_t count, Py_ssize_t wanted) {
    if (count != wanted) PyErr_Format(PyExc_TypeError, "%zd arguments are needed", wanted);
    return count == wanted;
}

/* Reads a number, or None as NAN. Returns 0 with an exception if it is neither. */
static int read_time(PyObject *given, double *time) {
    *time = given == Py_None ? NAN : PyFloat_AsDouble(given);
    return *time != -1.0 || !PyErr_Occurred();
}

static PyObject *note(Log *self, PyObject *const *arguments, Py_ssize_t count) {
    double sent, arrived;
    char *data;
    Py_ssize_t length;
    if (!has_arguments(count, 6) || !read_time(arguments[0], &sent) ||
        PyBytes_AsStringAndSize(arguments[3], &data, &length) < 0 ||
        !read_time(arguments[4], &arrived))
        return NULL;
    int is_long = length > COPIED_BYTES_MAX, copied = is_long ? 0 : (int)length;

    Packet *packets = with_room(self->packets, &self->capacity, self->count + 1, sizeof(Packet));
    if (packets == NULL) return NULL;
    self->packets = packets;
    char *bytes = with_room(self->bytes, &self->byte_capacity, self->byte_count + copied, 1);
    if (bytes == NULL) return NULL;
    self->bytes = bytes;

    packets[self->count] = (Packet){
        .sent = sent,
        .arrived = arrived,
        .source = Py_NewRef(arguments[1]),
        .to = Py_NewRef(arguments[2]),
        .way = Py_NewRef(arguments[5]),
        .long_data = is_long ? Py_NewRef(arguments[3]) : NULL,
        .start = self->bytes_forgotten + self->byte_count,
        .length = copied,
    };
    memcpy(bytes + self->byte_count, data, (size_t)copied);
    self->byte_count += copied;
    return PyLong_FromSsize_t(self->forgotten + self->count++);
}

static PyObject *correct(Log *self, PyObject *const *arguments, Py_ssize_t count) {
    double arrived;
    if (!has_arguments(count, 2) || !read_time(arguments[1], &arrived)) return NULL;
    Py_ssize_t number = PyLong_AsSsize_t(arguments[0]);
    if (number == -1 && PyErr_Occurred()) return NULL;
    if (self->forgotten <= number && number < self->forgotten + self->count)
        self->packets[number - self->forgotten].arrived = arrived;
    Py_RETURN_NONE;
}

/* The place of the first packet that left at `time` or later. */
static Py_ssize_t place_at(Log *self, double time) {
    Py_ssize_t low = 0, high = self->count;
    while (low < high) {
        Py_ssize_t middle = low + (high - low) / 2;
        if (self->packets[middle].sent < time) low = middle + 1;
        else high = middle;
    }
    return low;
}

static int append_packet(PyObject *list, Log *self, Py_ssize_t place) {
    Packet *packet = &self->packets[place];
    const char *copy = self->bytes + (packet->start - self->bytes_forgotten);
    PyObject *tuple = Py_BuildValue(
        "ndOONNO", self->forgotten + place, packet->sent, packet->source, packet->to,
        packet->long_data ? Py_NewRef(packet->long_data)
                          : PyBytes_FromStringAndSize(copy, packet->length),
        isnan(packet->arrived) ? Py_NewRef(Py_None) : PyFloat_FromDouble(packet->arrived),
        packet->way);
    int result = tuple == NULL ? -1 : PyList_Append(list, tuple);
    Py_XDECREF(tuple);
    return result;
}

/* Marks a packet and returns 1 if `take` wants it, else 0; -1 with an exception. */
static int take_packet(Packet *packet, PyObject *machines) {
    if (packet->is_taken) return 0;
    int is_near = PySet_Contains(machines, packet->source);
    if (is_near == 0) is_near = PySet_Contains(machines, packet->to);
    packet->is_taken = is_near > 0;
    return is_near;
}

/* `between`, or `take` if there is a set of machines. */
static PyObject *find(Log *self, PyObject *const *times, PyObject *machines) {
    double start, end;
    if (!read_time(times[0], &start) || !read_time(times[1], &end)) return NULL;
    PyObject *found = PyList_New(0);
    Py_ssize_t place = place_at(self, start);
    for (; found != NULL && place < self->count && self->packets[place].sent <= end; place++) {
        int is_wanted = machines == NULL ? 1 : take_packet(&self->packets[place], machines);
        if (is_wanted < 0 || (is_wanted && append_packet(found, self, place) < 0)) Py_CLEAR(found);
    }
    return found;
}

static PyObject *between(Log *self, PyObject *const *arguments, Py_ssize_t count) {
    return has_arguments(count, 2) ? find(self, arguments, NULL) : NULL;
}

static PyObject *take(Log *self, PyObject *const *arguments, Py_ssize_t count) {
    return has_arguments(count, 3) ? find(self, arguments, arguments[2]) : NULL;
}

static void drop_first(Log *self, Py_ssize_t count) {
    if (count == 0) return;
    for (Packet *packet = self->packets; packet < self->packets + count; packet++) {
        Py_DECREF(packet->source);
        Py_DECREF(packet->to);
        Py_DECREF(packet->way);
        Py_XDECREF(packet->long_data);
    }
    Packet *last = &self->packets[count - 1];
    Py_ssize_t byte_count = last->start + last->length - self->bytes_forgotten;
    self->count -= count;
    self->forgotten += count;
    memmove(self->packets, self->packets + count, (size_t)self->count * sizeof(Packet));
    self->byte_count -= byte_count;
    self->bytes_forgotten += byte_count;
    memmove(self->bytes, self->bytes + byte_count, (size_t)self->byte_count);
}

static PyObject *forget(Log *self, PyObject *before) {
    double time;
    if (!read_time(before, &time)) return NULL;
    drop_first(self, place_at(self, time));
    Py_RETURN_NONE;
}

static void log_free(Log *self) {
    PyTypeObject *type = Py_TYPE((PyObject *)self);
    drop_first(self, self->count);
    PyMem_Free(self->packets);
    PyMem_Free(self->bytes);
    PyObject_Free(self);
    Py_DECREF(type);
}

static PyMethodDef methods[] = {
    {"note", (PyCFunction)(void (*)(void))note, METH_FASTCALL, NULL},
    {"correct", (PyCFunction)(void (*)(void))correct, METH_FASTCALL, NULL},
    {"between", (PyCFunction)(void (*)(void))between, METH_FASTCALL, NULL},
    {"take", (PyCFunction)(void (*)(void))take, METH_FASTCALL, NULL},
    {"forget", (PyCFunction)forget, METH_O, NULL},
    {NULL, NULL, 0, NULL},
};
static PyType_Slot slots[] = {
    {Py_tp_new, PyType_GenericNew}, {Py_tp_dealloc, log_free}, {Py_tp_methods, methods}, {0, NULL}};
static PyType_Spec spec = {"swimnomad.sim._packet_log.PacketLog", sizeof(Log), 0,
                           Py_TPFLAGS_DEFAULT | Py_TPFLAGS_IMMUTABLETYPE, slots};
static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "_packet_log"};

PyMODINIT_FUNC PyInit__packet_log(void) {
    PyObject *module = PyModule_Create(&definition), *type = PyType_FromSpec(&spec);
    if (module == NULL || type == NULL || PyModule_AddObjectRef(module, "PacketLog", type) < 0)
        Py_CLEAR(module);
    Py_XDECREF(type);
    return module;
}
