// Opens and closes states, and runs one job in a protected call.
#include <stdlib.h>

#include "internal.h"

static int fill_registry(lua_State *L);

kv_lua *kv_lua_open(const char *version, int version_number) {
    kv_lua *vm = calloc(1, sizeof *vm);
    if (!vm) return NULL;
    vm->version = version;
    vm->version_number = version_number;
    vm->L = lua_newstate(script_allocate, vm);
    if (!vm->L || lua_cpcall(vm->L, script_open_sandbox, NULL) != 0 || lua_cpcall(vm->L, fill_registry, NULL) != 0) {
        kv_lua_close(vm);
        return NULL;
    }
    vm->version = NULL;
    return vm;
}

void kv_lua_close(kv_lua *vm) {
    if (vm->L) lua_close(vm->L);
    script_free_spares(&vm->spares);
    free(vm->scratch.bytes);
    free(vm->sizes.bytes);
    free(vm);
}

size_t kv_lua_bytes(const kv_lua *vm) { return vm->bytes; }

/// Pushes the job's chunk, or the reason why it does not compile.
static bool push_chunk(lua_State *L, kv_lua *vm) {
    const kv_lua_job *job = vm->run.job;
    kv_lua_text last = vm->last_digest;
    if (last.start && last.count == job->digest.count && memcmp(last.start, job->digest.start, last.count) == 0) {
        lua_rawgeti(L, LUA_REGISTRYINDEX, script_last_chunk);
        return true;
    }
    lua_rawgeti(L, LUA_REGISTRYINDEX, script_chunks);
    lua_pushlstring(L, job->digest.start, job->digest.count);
    lua_pushvalue(L, -1);
    lua_rawget(L, -3);
    if (lua_isnil(L, -1)) {
        lua_pop(L, 1);
        if (script_compile(L, job->source.start, job->source.count, job->chunk_name) != 0) return false;
        lua_pushvalue(L, -2);
        lua_pushvalue(L, -2);
        lua_rawset(L, -5);
    }
    lua_pushvalue(L, -1);
    lua_rawseti(L, LUA_REGISTRYINDEX, script_last_chunk);
    vm->last_digest.start = lua_tolstring(L, -2, &vm->last_digest.count);
    return true;
}

/// Makes one of the two tables of globals visible to scripts.
static void show_globals(lua_State *L, int place) {
    lua_getmetatable(L, LUA_GLOBALSINDEX);
    lua_rawgeti(L, LUA_REGISTRYINDEX, place);
    lua_setfield(L, -2, "__index");
    lua_pop(L, 1);
    script_vm(L)->run.is_loading_library = place == script_library_globals;
}

/// Pushes a table of `count` of the job's words, and returns the address of the next word.
static const char *push_words(lua_State *L, const char *word, size_t count) {
    lua_createtable(L, (int)count, 0);
    for (size_t i = 1; i <= count; i++) {
        size_t size = 0;
        uint8_t byte = 0x80;
        for (int shift = 0; byte >= 0x80; shift += 7) {
            byte = (uint8_t)*word++;
            size |= (size_t)(byte & 0x7f) << shift;
        }
        lua_pushlstring(L, word, size);
        lua_rawseti(L, -2, (int)i);
        word += size;
    }
    return word;
}

static void set_keys_and_arguments(lua_State *L, const kv_lua_job *job) {
    lua_rawgeti(L, LUA_REGISTRYINDEX, script_globals);
    lua_rawgeti(L, LUA_REGISTRYINDEX, script_keys_name);
    const char *arguments = push_words(L, job->words, job->key_count);
    lua_rawgeti(L, LUA_REGISTRYINDEX, script_arguments_name);
    push_words(L, arguments, job->argument_count);
    lua_rawset(L, -5);
    lua_rawset(L, -3);
    lua_pop(L, 1);
}

static void clear_keys_and_arguments(lua_State *L) {
    lua_rawgeti(L, LUA_REGISTRYINDEX, script_globals);
    for (int name = script_arguments_name; name >= script_keys_name; name--) {
        lua_rawgeti(L, LUA_REGISTRYINDEX, name);
        lua_pushnil(L);
        lua_rawset(L, -3);
    }
    lua_pop(L, 1);
}

/// Runs the library on top of the stack.
///
/// Every call does this again, so that a library's local variables carry nothing from one call to the next.
static void load_library(lua_State *L) {
    lua_newtable(L);
    lua_rawseti(L, LUA_REGISTRYINDEX, script_functions);
    show_globals(L, script_library_globals);
    lua_call(L, 0, 0);
    show_globals(L, script_globals);
}

/// Runs the chunk that is its argument, and leaves the result in the scratch buffer.
static int perform(lua_State *L) {
    const kv_lua_job *job = script_vm(L)->run.job;
    if (job->task == kv_lua_task_evaluate) {
        set_keys_and_arguments(L, job);
        lua_call(L, 0, 1);
    } else if (job->task == kv_lua_task_call) {
        load_library(L);
        lua_rawgeti(L, LUA_REGISTRYINDEX, script_functions);
        lua_pushlstring(L, job->function.start, job->function.count);
        lua_rawget(L, -2);
        push_words(L, push_words(L, job->words, job->key_count), job->argument_count);
        lua_call(L, 2, 1);
    } else {
        if (job->task == kv_lua_task_register) load_library(L);
        lua_pushnil(L);
    }
    script_begin_text(L);
    script_put_reply(L, 0);
    return 0;
}

/// Notes the line of an error that the script did not catch.
static int note_line(lua_State *L) {
    script_run *run = &script_vm(L)->run;
    lua_Debug frame;
    // Finding a level takes time in proportion to its depth.
    for (int level = 1; level < 20 && run->line <= 0 && lua_getstack(L, level, &frame); level++) {
        if (lua_getinfo(L, "l", &frame) && frame.currentline > 0) run->line = frame.currentline;
    }
    return 1;
}

/// Writes the error on top of the stack into the scratch buffer; only an error reply goes without the prefix.
static void describe_error(lua_State *L, const char *prefix) {
    script_begin_text(L);
    int type = lua_type(L, -1);
    if (type != LUA_TTABLE || script_raw_field(L, "err") != LUA_TSTRING) {
        script_put_text(L, prefix);
        if (type != LUA_TSTRING && type != LUA_TNUMBER) {
            lua_pushfstring(L, "a script ended with a %s value", lua_typename(L, type));
        }
    }
    size_t size;
    const char *text = lua_tolstring(L, -1, &size);
    script_put(L, text, size);
}

static int run_protected(lua_State *L) {
    kv_lua_end *end = lua_touserdata(L, 1);
    kv_lua *vm = script_vm(L);
    if (!push_chunk(L, vm)) {
        describe_error(L, "");
        *end = kv_lua_end_malformed;
        return 0;
    }
    lua_rawgeti(L, LUA_REGISTRYINDEX, script_note_line);
    lua_rawgeti(L, LUA_REGISTRYINDEX, script_perform);
    lua_pushvalue(L, -3);
    bool has_failed = lua_pcall(L, 1, 0, -3) != 0;
    if (vm->run.stop >= kv_lua_end_steps) return 0;
    if (has_failed && vm->run.stop == kv_lua_end_returned) describe_error(L, "ERR ");

    // The next script must find nothing of this one.
    if (vm->run.is_loading_library) show_globals(L, script_globals);
    clear_keys_and_arguments(L);
    lua_pushnil(L);
    lua_rawseti(L, LUA_REGISTRYINDEX, script_functions);
    *end = has_failed ? kv_lua_end_failed : kv_lua_end_returned;
    return 0;
}

static int fill_registry(lua_State *L) {
    lua_pushliteral(L, "KEYS");
    lua_rawseti(L, LUA_REGISTRYINDEX, script_keys_name);
    lua_pushliteral(L, "ARGV");
    lua_rawseti(L, LUA_REGISTRYINDEX, script_arguments_name);
    lua_pushcfunction(L, run_protected);
    lua_rawseti(L, LUA_REGISTRYINDEX, script_run_protected);
    lua_pushcfunction(L, note_line);
    lua_rawseti(L, LUA_REGISTRYINDEX, script_note_line);
    lua_pushcfunction(L, perform);
    lua_rawseti(L, LUA_REGISTRYINDEX, script_perform);
    return 0;
}

kv_lua_result kv_lua_run(kv_lua *vm, const kv_lua_job *job) {
    vm->run = (script_run){
        .job = job,
        .bytes_max = vm->bytes + job->bytes_max,
        .random = job->seed,
        .json = script_json_defaults,
    };
    script_watch(vm->L);
    // Only a lack of memory ends the protected call early without a reason in `stop`.
    kv_lua_end end = kv_lua_end_memory;
    lua_rawgeti(vm->L, LUA_REGISTRYINDEX, script_run_protected);
    lua_pushlightuserdata(vm->L, &end);
    lua_pcall(vm->L, 1, 0, 0);
    lua_settop(vm->L, 0);
    vm->run.job = NULL;
    if (vm->run.stop != kv_lua_end_returned) end = vm->run.stop;
    return (kv_lua_result){end, {vm->scratch.bytes, vm->scratch.count}, vm->run.line};
}
