// Bounds the steps, processor time and memory of a run.
//
// Steps make the limit repeatable. Time is the backstop for work that Lua does within one instruction, such as
// comparing long strings.
#include <stdlib.h>
#include <time.h>

#include "internal.h"

enum {
    /// The number of instructions between calls of the hook, and of steps between looks at the clock.
    poll_steps = 100,
    /// Smaller blocks are never refused, because Lua allocates error messages outside protected calls.
    refused_bytes_min = 1024,
    /// The most that one call of a library may cost, because nothing interrupts work that was counted in advance.
    call_steps_max = 50000000,
#if __has_feature(address_sanitizer)
    /// The sanitizer must see every block being freed.
    spare_bytes_max = 0,
#else
    spare_bytes_max = 64 << 10,
#endif
};

static int64_t nanoseconds(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return (int64_t)time.tv_sec * 1000000000 + time.tv_nsec;
}

int64_t script_processor_nanoseconds(void) { return nanoseconds(CLOCK_THREAD_CPUTIME_ID); }

/// Reading the processor time is a system call, so it is done only once for each tick of the coarse clock.
static kv_lua_end look_at_clock(script_run *run) {
    int64_t tick = nanoseconds(CLOCK_MONOTONIC_COARSE), last_tick = run->last_tick;
    run->last_tick = tick;
    if (last_tick == 0 || tick == last_tick) return kv_lua_end_returned;
    if (run->job->is_cancelled(run->job->context)) return kv_lua_end_interrupted;
    int64_t now = script_processor_nanoseconds();
    if (run->deadline == 0) run->deadline = now + run->job->nanoseconds_max;
    return now > run->deadline ? kv_lua_end_time : kv_lua_end_returned;
}

bool script_count(kv_lua *vm, int64_t steps) {
    script_run *run = &vm->run;
    if (run->stop != kv_lua_end_returned) return false;
    run->steps += steps;
    if (run->steps < run->next_poll_steps || !run->job) return true;
    run->next_poll_steps = run->steps + poll_steps;
    bool is_spent = run->steps > run->job->steps_max || steps > call_steps_max;
    run->stop = is_spent ? kv_lua_end_steps : look_at_clock(run);
    return run->stop == kv_lua_end_returned;
}

int script_stop(lua_State *L, kv_lua_end reason) {
    script_run *run = &script_vm(L)->run;
    if (run->stop == kv_lua_end_returned) run->stop = reason;
    lua_pushnil(L);
    return lua_error(L);
}

void script_spend(lua_State *L, int64_t steps) {
    kv_lua *vm = script_vm(L);
    if (!script_count(vm, steps)) script_stop(L, vm->run.stop);
}

static void hook(lua_State *L, lua_Debug *event) {
    (void)event;
    script_spend(L, poll_steps);
}

void script_watch(lua_State *L) { lua_sethook(L, hook, LUA_MASKCOUNT, poll_steps); }

// MARK: Memory

/// The classes are the sizes that glibc hands out, so rounding up to one wastes nothing.
static size_t class_of(size_t size) { return (size + 7) / 16; }
static size_t size_of(size_t class) { return 16 * class + 8; }

static void release(script_spares *spares, void *block, size_t size) {
    size_t class = class_of(size);
    if (!block || class >= script_spare_class_count || spares->bytes >= spare_bytes_max) {
        free(block);
        return;
    }
    *(void **)block = spares->first[class];
    spares->first[class] = block;
    spares->bytes += size_of(class);
}

/// A small block always has the full size of its class, so that it can become a spare.
static void *resize(script_spares *spares, void *block, size_t size) {
    size_t class = class_of(size);
    if (class >= script_spare_class_count || spare_bytes_max == 0) return realloc(block, size);
    void *spare = spares->first[class];
    if (block || !spare) return realloc(block, size_of(class));
    spares->first[class] = *(void **)spare;
    spares->bytes -= size_of(class);
    return spare;
}

void script_free_spares(script_spares *spares) {
    for (size_t class = 0; class < script_spare_class_count; class++) {
        for (void *block; (block = spares->first[class]); free(block)) spares->first[class] = *(void **)block;
    }
}

void *script_allocate(void *context, void *block, size_t old_size, size_t size) {
    kv_lua *vm = context;
    script_run *run = &vm->run;
    if (size == 0) {
        release(&vm->spares, block, old_size);
        vm->bytes -= old_size;
        return NULL;
    }
    if (size > old_size && run->job) {
        size_t growth = size - old_size;
        if (growth > run->bytes_max || vm->bytes + growth > run->bytes_max) {
            if (run->stop < kv_lua_end_steps) run->stop = kv_lua_end_memory;
        } else {
            script_count(vm, 2 + (int64_t)(growth >> 8));
        }
        if (run->stop >= kv_lua_end_steps && size >= refused_bytes_min && !run->is_lenient) return NULL;
    }
    void *moved = resize(&vm->spares, block, size);
    if (moved) vm->bytes += size - old_size;
    return moved;
}

// MARK: Buffers

void script_grow(lua_State *L, script_buffer *buffer, size_t count) {
    size_t capacity = buffer->count + count + buffer->capacity / 2 + 256;
    char *bytes = script_allocate(script_vm(L), buffer->bytes, buffer->capacity, capacity);
    if (!bytes) script_stop(L, kv_lua_end_memory);
    buffer->bytes = bytes;
    buffer->capacity = capacity;
}

void script_put(lua_State *L, const void *bytes, size_t count) {
    if (count >= 256) script_spend(L, (int64_t)(count >> 8));
    memcpy(script_extend(L, &script_vm(L)->scratch, count), bytes, count);
}

void script_put_byte(lua_State *L, int byte) { *script_extend(L, &script_vm(L)->scratch, 1) = (char)byte; }

void script_put_text(lua_State *L, const char *text) { script_put(L, text, strlen(text)); }

void script_put_integer(lua_State *L, uint64_t number, size_t size, bool is_big_endian) {
    char *bytes = script_extend(L, &script_vm(L)->scratch, size);
    for (size_t i = 0; i < size; i++, number >>= 8) bytes[is_big_endian ? size - 1 - i : i] = (char)(number & 0xff);
}

void script_begin_text(lua_State *L) {
    script_buffer *scratch = &script_vm(L)->scratch;
    scratch->count = 0;
    script_extend(L, scratch, 0);
}

int script_push_text(lua_State *L) {
    script_buffer *scratch = &script_vm(L)->scratch;
    lua_pushlstring(L, scratch->bytes, scratch->count);
    return 1;
}
