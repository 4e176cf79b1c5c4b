// Chooses the globals that scripts see, and compiles source text.
#include "internal.h"

// This header needs those of Lua before it.
#include <lua5.1/lua-bitop.h>

/// The base functions that scripts get; the others reach files, environments or finalizers.
static const char *const base_names[] = {
    "_VERSION", "assert", "error",        "gcinfo",   "getmetatable", "ipairs", "rawequal",
    "rawset",   "select", "setmetatable", "tonumber", "tostring",     "type",   NULL,
};

static int processor_seconds(lua_State *L) {
    lua_pushnumber(L, (double)script_processor_nanoseconds() / 1e9);
    return 1;
}

static void open_os(lua_State *L) {
    lua_pushcfunction(L, processor_seconds);
    lua_setfield(L, -2, "clock");
}

/// Adds a read-only library to the table on top of the stack; it starts as the stock library of that name, or empty.
static void add_library(lua_State *L, const char *name, void (*complete)(lua_State *)) {
    lua_getglobal(L, name);
    if (lua_isnil(L, -1)) {
        lua_pop(L, 1);
        lua_newtable(L);
    }
    complete(L);
    script_protect(L);
    lua_setfield(L, -2, name);
}

/// Adds the library `redis`, also under Valkey's name `server`.
static void add_server_library(lua_State *L, void (*complete)(lua_State *)) {
    add_library(L, "redis", complete);
    lua_getfield(L, -1, "redis");
    lua_setfield(L, -2, "server");
}

/// Hides the metatable of strings behind a read-only copy; the globals are on top of the stack.
static void protect_strings(lua_State *L) {
    lua_pushliteral(L, "");
    lua_getmetatable(L, -1);
    lua_getfield(L, -3, "string");
    script_wrap(L, "__index");
    script_protect(L);
    lua_setfield(L, -2, "__metatable");
    lua_pop(L, 2);
}

int script_open_sandbox(lua_State *L) {
    const lua_CFunction stock[] = {luaopen_base, luaopen_table, luaopen_string, luaopen_math, luaopen_bit};
    for (size_t i = 0; i < sizeof stock / sizeof *stock; i++) {
        lua_pushcfunction(L, stock[i]);
        lua_call(L, 0, 0);
    }
    lua_newtable(L);
    lua_rawseti(L, LUA_REGISTRYINDEX, script_chunks);

    lua_newtable(L);
    add_server_library(L, script_open_library_redis);
    script_make_strict(L);
    lua_rawseti(L, LUA_REGISTRYINDEX, script_library_globals);

    lua_newtable(L);
    for (const char *const *name = base_names; *name; name++) {
        lua_getglobal(L, *name);
        lua_setfield(L, -2, *name);
    }
    script_guard_base(L);
    script_open_raw_access(L);
    add_library(L, "bit", script_guard_bit);
    add_library(L, "cjson", script_open_json);
    add_library(L, "cmsgpack", script_open_msgpack);
    add_library(L, "coroutine", script_guard_coroutine);
    add_library(L, "math", script_guard_math);
    add_library(L, "os", open_os);
    add_server_library(L, script_open_redis);
    add_library(L, "string", script_guard_string);
    add_library(L, "struct", script_open_struct);
    add_library(L, "table", script_guard_table);
    protect_strings(L);
    script_make_strict(L);
    lua_pushvalue(L, -1);
    lua_rawseti(L, LUA_REGISTRYINDEX, script_globals);

    lua_pushvalue(L, -1);
    script_protect(L);
    lua_pushvalue(L, -1);
    lua_setfield(L, -3, "_G");
    lua_replace(L, LUA_GLOBALSINDEX);
    return 0;
}

// MARK: Compiling

/// Hands out the source in pieces, so that the limits also apply while it is compiled.
static const char *read_piece(lua_State *L, void *context, size_t *size) {
    kv_lua_text *rest = context;
    *size = rest->count < 512 ? rest->count : 512;
    if (*size == 0 || !script_count(script_vm(L), (int64_t)*size)) return NULL;
    rest->start += *size;
    rest->count -= *size;
    return rest->start - *size;
}

int script_compile(lua_State *L, const char *source, size_t size, const char *name) {
    // Lua does not verify bytecode, so crafted bytecode could read and write any memory.
    if (size > 0 && source[0] == LUA_SIGNATURE[0]) {
        lua_pushliteral(L, "bytecode cannot be loaded; pass the source text");
        return LUA_ERRSYNTAX;
    }
    // The parser does not protect the name from the garbage collector at first.
    lua_pushstring(L, name);
    kv_lua_text rest = {source, size};
    int status = lua_load(L, read_piece, &rest, name);
    lua_remove(L, -2);
    script_spend(L, 0);
    return status;
}
