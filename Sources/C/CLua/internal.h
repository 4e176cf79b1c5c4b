// Declarations that the files of this module share.
#ifndef CLUA_INTERNAL_H
#define CLUA_INTERNAL_H

#include <lua5.1/lauxlib.h>
#include <lua5.1/lua.h>
#include <lua5.1/lualib.h>
#include <string.h>

#include "CLua.h"

typedef struct {
    char *bytes;
    size_t count;
    size_t capacity;
} script_buffer;

typedef union {
    float number;
    uint32_t bits;
} script_float;

typedef union {
    double number;
    uint64_t bits;
} script_double;

/// The options of cjson.
typedef struct {
    int converts_sparse, sparse_ratio, sparse_safe;
    int encode_depth_max, decode_depth_max;
    int precision;
    int keeps_buffer;
    /// 0 refuses infinity and NaN, 1 accepts them, and 2 encodes them as null.
    int encodes_invalid, decodes_invalid;
} script_json_options;

/// Everything that a script can change outside its own values; each run starts with a new one.
typedef struct {
    const kv_lua_job *job;
    /// Why the run must end; `kv_lua_end_returned` while it may go on. Scripts cannot catch this.
    kv_lua_end stop;
    int line;
    int64_t steps;
    int64_t next_poll_steps;
    int64_t last_tick;
    int64_t deadline;
    size_t bytes_max;
    /// Whether the allocator grants everything, because Lua could not report a failure now.
    bool is_lenient;
    /// Whether commands answer in RESP3.
    bool is_resp3;
    bool is_loading_library;
    bool is_seeded;
    uint64_t random;
    script_json_options json;
} script_run;

enum { script_spare_class_count = 8 };

/// Small blocks that Lua has freed. Every run allocates a few, and the collector frees them in bursts.
typedef struct {
    /// A list for each size class; a block begins with the address of the next.
    void *first[script_spare_class_count];
    size_t bytes;
} script_spares;

struct kv_lua {
    lua_State *L;
    size_t bytes;
    script_spares spares;
    script_run run;
    /// For functions that call no Lua code while they fill it.
    script_buffer scratch;
    /// The sizes of the words in `scratch`.
    script_buffer sizes;
    /// The digest of `script_last_chunk`, in a string that the table of chunks keeps alive.
    kv_lua_text last_digest;
    const char *version;
    int version_number;
};

/// Places in the registry.
enum {
    /// Compiled chunks by digest.
    script_chunks = 1,
    script_last_chunk,
    /// The strings "KEYS" and "ARGV", which would otherwise be hashed four times in each run.
    script_keys_name,
    script_arguments_name,
    /// The globals of a running script, and those of a library that is loading.
    script_globals,
    script_library_globals,
    /// The functions of the library that was loaded in this run.
    script_functions,
    /// The C functions that every run calls; pushing one anew would allocate a closure.
    script_run_protected,
    script_note_line,
    script_perform,
};

static inline kv_lua *script_vm(lua_State *L) {
    void *vm;
    lua_getallocf(L, &vm);
    return vm;
}

// limits.c

void *script_allocate(void *context, void *block, size_t old_size, size_t size);
void script_free_spares(script_spares *spares);
/// Starts counting the instructions of a run.
void script_watch(lua_State *L);
/// Counts steps, and returns whether the run may go on.
bool script_count(kv_lua *vm, int64_t steps);
/// Counts steps, and raises an error if the run must end.
void script_spend(lua_State *L, int64_t steps);
/// Ends the run with an error that the script cannot catch.
int script_stop(lua_State *L, kv_lua_end reason);
int64_t script_processor_nanoseconds(void);
/// Makes room for `count` more bytes in the buffer.
void script_grow(lua_State *L, script_buffer *buffer, size_t count);

/// Adds `count` bytes to the buffer, and returns their address.
static inline char *script_extend(lua_State *L, script_buffer *buffer, size_t count) {
    if (count > buffer->capacity - buffer->count || !buffer->bytes) script_grow(L, buffer, count);
    buffer->count += count;
    return buffer->bytes + buffer->count - count;
}

/// Appends to the scratch buffer.
void script_put(lua_State *L, const void *bytes, size_t count);
void script_put_byte(lua_State *L, int byte);
void script_put_text(lua_State *L, const char *text);
/// Appends the lowest `size` bytes of a number.
void script_put_integer(lua_State *L, uint64_t number, size_t size, bool is_big_endian);
/// Empties the scratch buffer.
void script_begin_text(lua_State *L);
/// Pushes the scratch buffer as a string, and returns 1.
int script_push_text(lua_State *L);

/// Reads `size` bytes as a number, of which only the lowest 64 bits are kept.
static inline uint64_t script_read_integer(const char *bytes, size_t size, bool is_big_endian, bool is_signed) {
    uint64_t number = 0;
    for (size_t i = 0; i < size; i++) number = number << 8 | (uint8_t)bytes[is_big_endian ? i : size - 1 - i];
    if (is_signed && size > 0 && size < 8 && number >> (8 * size - 1)) number |= UINT64_MAX << (8 * size);
    return number;
}

/// Drops the fraction; a number that does not fit becomes the lowest integer, as in Redis.
static inline int64_t script_truncate(double number) {
    return number >= -0x1p63 && number < 0x1p63 ? (int64_t)number : INT64_MIN;
}

// readonly.c

/// Replaces the table on top of the stack with a read-only view of it.
void script_protect(lua_State *L);
/// Makes it an error to read a missing field of the table on top of the stack.
void script_make_strict(lua_State *L);
/// Raises an error if the value is a read-only view.
void script_check_writable(lua_State *L, int index);
/// Replaces the base functions that would bypass a view; the globals are on top of the stack.
void script_open_raw_access(lua_State *L);

// sandbox.c

/// Fills the registry, and installs the read-only globals.
int script_open_sandbox(lua_State *L);
/// Compiles source text like `lua_load`, but refuses bytecode.
int script_compile(lua_State *L, const char *source, size_t size, const char *name);

// guards.c; each function changes the library on top of the stack.

void script_guard_base(lua_State *L);
void script_guard_table(lua_State *L);
void script_guard_coroutine(lua_State *L);
void script_guard_math(lua_State *L);
void script_guard_bit(lua_State *L);
// strings.c
void script_guard_string(lua_State *L);

// Each of these adds its functions to the table on top of the stack.

void script_open_redis(lua_State *L);
void script_open_library_redis(lua_State *L);
void script_open_json(lua_State *L);
void script_open_msgpack(lua_State *L);
void script_open_struct(lua_State *L);

// json_encode.c, json_decode.c

extern const script_json_options script_json_defaults;
int script_decode_json(lua_State *L);

// number.c

enum { script_number_bytes_max = 40 };
/// Whether Redis writes the number as an integer with all its digits.
bool script_is_whole(double number);
/// Writes the shortest text that reads back as the number, and returns its length.
size_t script_format_number(char text[script_number_bytes_max], double number);

// resp.c

/// Pushes the value of the host's reply, and returns false for an error.
bool script_push_reply(lua_State *L, const kv_lua_answer *answer);
/// Appends the value on top of the stack to the scratch buffer as RESP, and pops it.
void script_put_reply(lua_State *L, int depth);
/// Writes a number as the argument of a command, somewhere in `room`.
kv_lua_text script_write_number(char room[script_number_bytes_max], double number);
/// Pushes a field of the table on top of the stack without metamethods, and returns its type.
int script_raw_field(lua_State *L, const char *name);
/// Replaces the value on top of the stack with a table that has it as its only field.
void script_wrap(lua_State *L, const char *name);

#endif
