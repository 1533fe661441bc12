/* The LZW encoder of lzw.py in C, with the same bytes.
 *
 * Compression is more than half of a join storm in Python. This module is optional: it is built
 * where there is a C compiler. The decoder, which reads what peers send, is only in Python.
 */

#define Py_LIMITED_API 0x030F0000
#include <Python.h>
#include <stdint.h>
#include <string.h>

enum { CLEAR = 256, END = 257, CODE_LAST = 4095, WIDTH_MIN = 9, WIDTH_MAX = 12, SLOT_BITS_MAX = 14 };

typedef struct {
    uint8_t *next;
    uint32_t bits; /* not yet written; fewer than 8 between two codes */
    int bit_count;
    int width;
    uint32_t counter; /* the code that was given out last */
} Output;

static void put(Output *out, uint32_t code) {
    /* A code completes one byte or two. Writing both spares a branch that is hard to predict. */
    out->bits |= code << out->bit_count;
    out->next[0] = (uint8_t)out->bits;
    out->next[1] = (uint8_t)(out->bits >> 8);
    int count = out->bit_count + out->width;
    out->next += count >> 3;
    out->bits >>= count & ~7;
    out->bit_count = count & 7;
}

/* Write one code. Returns whether the table was full and has been cleared. */
static int put_piece(Output *out, uint32_t code) {
    put(out, code);
    if (++out->counter == 1u << out->width) out->width++;
    if (out->counter < CODE_LAST) return 0;
    put(out, CLEAR);
    out->width = WIDTH_MIN;
    out->counter = END;
    return 1;
}

static void put_pieces(Output *restrict out, const uint8_t *data, Py_ssize_t size) {
    /* A hash table, at most a quarter full. A slot is 0, or a key (a code and the next byte) above
     * the code of both together. Short messages use, and clear, only a part of it. */
    uint32_t slots[1 << SLOT_BITS_MAX];
    int slot_bits = 4;
    while (slot_bits < SLOT_BITS_MAX && 1 << (slot_bits - 2) < size) slot_bits++;
    memset(slots, 0, sizeof *slots << slot_bits);

    uint32_t current = data[0];
    for (Py_ssize_t position = 1; position < size; position++) {
        uint32_t key = current << 8 | data[position];
        uint32_t at = key * 0x9E3779B1u >> (32 - slot_bits); /* Fibonacci hashing */
        while (slots[at] && slots[at] >> WIDTH_MAX != key) at = (at + 1) & ((1u << slot_bits) - 1);
        if (slots[at]) {
            current = slots[at] & CODE_LAST;
            continue;
        }
        if (put_piece(out, current)) memset(slots, 0, sizeof *slots << slot_bits);
        else slots[at] = key << WIDTH_MAX | out->counter;
        current = data[position];
    }
    put_piece(out, current);
}

static PyObject *compress(PyObject *Py_UNUSED(module), PyObject *message) {
    char *data;
    Py_ssize_t size;
    if (PyBytes_AsStringAndSize(message, &data, &size) < 0) return nullptr;
    /* At worst 12 bits for each byte, a clear for every 3,838, the first clear and the end. */
    uint8_t *start = size < PY_SSIZE_T_MAX / 4 ? PyMem_Malloc(2 * (size_t)size + 8) : nullptr;
    if (start == nullptr) return PyErr_NoMemory();

    Output out = {.next = start, .width = WIDTH_MIN, .counter = END};
    put(&out, CLEAR);
    if (size) put_pieces(&out, (const uint8_t *)data, size);
    put(&out, END);
    if (out.bit_count) *out.next++ = (uint8_t)out.bits;

    PyObject *stream = PyBytes_FromStringAndSize((const char *)start, out.next - start);
    PyMem_Free(start);
    return stream;
}

static PyMethodDef functions[] = {
    {"compress", compress, METH_O, "Bytes compressed by LZW, as Go does it."},
    {},
};
static PyModuleDef definition = {PyModuleDef_HEAD_INIT, .m_name = "_lzw", .m_methods = functions};

PyMODINIT_FUNC PyInit__lzw(void) { return PyModuleDef_Init(&definition); }
