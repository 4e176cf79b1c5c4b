// Replaces the stock functions that could escape a limit, keep state between runs, or crash.
#include <limits.h>
#include <math.h>

#include "internal.h"

/// Calls the function that a guard replaces, with the same arguments.
static int call_stock(lua_State *L) { return lua_tocfunction(L, lua_upvalueindex(1))(L); }

/// Replaces functions of the table on top of the stack; each guard gets the stock function as its upvalue.
static void install(lua_State *L, const luaL_Reg *guards) {
    for (; guards->name; guards++) {
        lua_getfield(L, -1, guards->name);
        lua_pushcclosure(L, guards->func, 1);
        lua_setfield(L, -2, guards->name);
    }
}

// MARK: Base functions

static int write_raw(lua_State *L) {
    script_check_writable(L, 1);
    return call_stock(L);
}

/// Returns the results of a protected call, unless the run must end.
static int finish_protected(lua_State *L, int status) {
    script_spend(L, 1);
    luaL_checkstack(L, 2, "too many results");
    lua_pushboolean(L, status == 0);
    lua_insert(L, 1);
    return lua_gettop(L);
}

static int protected_call(lua_State *L) {
    luaL_checkany(L, 1);
    int status = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0);
    // As in Redis, an error reply is caught as its text.
    if (status != 0 && lua_istable(L, -1)) lua_remove(L, script_raw_field(L, "err") == LUA_TSTRING ? -2 : -1);
    return finish_protected(L, status);
}

/// Skips the script's handler if the run must end, because Lua counts no instructions while an error leaves the hook.
static int handle_error(lua_State *L) {
    if (script_vm(L)->run.stop != kv_lua_end_returned) return 1;
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_insert(L, 1);
    lua_call(L, lua_gettop(L) - 1, 1);
    return 1;
}

static int protected_call_with_handler(lua_State *L) {
    luaL_checkany(L, 2);
    lua_settop(L, 2);
    lua_pushcclosure(L, handle_error, 1);
    lua_insert(L, 1);
    int status = lua_pcall(L, 0, LUA_MULTRET, 1);
    lua_remove(L, 1);
    return finish_protected(L, status);
}

/// The stock function overflows when it counts a wide range.
static int unpack(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    int64_t first = luaL_optint(L, 2, 1);
    int64_t last = lua_isnoneornil(L, 3) ? (int)lua_objlen(L, 1) : luaL_checkint(L, 3);
    if (first > last) return 0;
    int64_t count = last - first + 1;
    if (count > LUAI_MAXCSTACK || !lua_checkstack(L, (int)count)) return luaL_error(L, "too many results to unpack");
    script_spend(L, count);
    for (int64_t i = first; i <= last; i++) lua_rawgeti(L, 1, (int)i);
    return (int)count;
}

/// Compiles the string at the index, and returns the function, or nil and the reason.
static int load_text(lua_State *L, int index, const char *name) {
    size_t size;
    const char *source = lua_tolstring(L, index, &size);
    if (script_compile(L, source, size, name) == 0) return 1;
    lua_pushnil(L);
    lua_insert(L, -2);
    return 2;
}

static int load_string(lua_State *L) { return load_text(L, 1, luaL_optstring(L, 2, luaL_checkstring(L, 1))); }

/// Reads all pieces first, so that no script runs while the parser does.
static int load_pieces(lua_State *L) {
    luaL_checktype(L, 1, LUA_TFUNCTION);
    const char *name = luaL_optstring(L, 2, "=(load)");
    luaL_Buffer source;
    luaL_buffinit(L, &source);
    for (;;) {
        script_spend(L, 10);
        lua_pushvalue(L, 1);
        lua_call(L, 0, 1);
        if (!lua_isnil(L, -1) && !lua_isstring(L, -1)) return luaL_error(L, "reader function must return a string");
        if (lua_objlen(L, -1) == 0) break;
        luaL_addvalue(&source);
    }
    lua_pop(L, 1);
    luaL_pushresult(&source);
    return load_text(L, -1, name);
}

/// Options that would change the collector for later scripts have no effect.
static int collect_garbage(lua_State *L) {
    static const char *const options[] = {
        "collect", "count", "step", "stop", "restart", "setpause", "setstepmul", NULL,
    };
    int option = luaL_checkoption(L, 1, "collect", options);
    size_t bytes = script_vm(L)->bytes;
    if (option == 0) {
        script_spend(L, (int64_t)(bytes >> 8));
        lua_gc(L, LUA_GCCOLLECT, 0);
    }
    if (option == 2) {
        lua_pushboolean(L, false);
    } else {
        lua_pushnumber(L, option == 1 ? (double)bytes / 1024 : option >= 5 ? 200 : 0);
    }
    return 1;
}

void script_guard_base(lua_State *L) {
    static const luaL_Reg guards[] = {
        {"collectgarbage", collect_garbage},
        {"load", load_pieces},
        {"loadstring", load_string},
        {"pcall", protected_call},
        {"rawset", write_raw},
        {"setmetatable", write_raw},
        {"unpack", unpack},
        {"xpcall", protected_call_with_handler},
        {NULL, NULL},
    };
    install(L, guards);
}

// MARK: Tables

/// Pays for a loop that cannot be interrupted; a sparse table can have any length, whatever memory it takes.
static void spend_on_elements(lua_State *L, int64_t count) {
    if (count > 1 << 23) script_stop(L, kv_lua_end_steps);
    if (count > 0) script_spend(L, count >> 3);
}

static int64_t length(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    size_t count = lua_objlen(L, 1);
    if (count >= INT_MAX) script_stop(L, kv_lua_end_steps);
    return (int64_t)count;
}

static int insert_element(lua_State *L) {
    int64_t count = length(L);
    if (lua_gettop(L) == 3) spend_on_elements(L, count - luaL_checkint(L, 2));
    return write_raw(L);
}

static int remove_element(lua_State *L) {
    int64_t count = length(L), position = luaL_optint(L, 2, (int)count);
    if (position >= 1) spend_on_elements(L, count - position);
    return write_raw(L);
}

static int visit_elements(lua_State *L) {
    spend_on_elements(L, length(L));
    return call_stock(L);
}

/// Counts a call of its upvalue, or a comparison if that is nil.
static int counted_call(lua_State *L) {
    script_spend(L, 2 + (int64_t)(lua_type(L, 1) == LUA_TSTRING ? lua_objlen(L, 1) >> 8 : 0));
    if (lua_isnil(L, lua_upvalueindex(1))) {
        lua_pushboolean(L, lua_lessthan(L, 1, 2));
    } else {
        lua_pushvalue(L, lua_upvalueindex(1));
        lua_insert(L, 1);
        lua_call(L, 2, 1);
    }
    return 1;
}

/// The hook sees only Lua functions, so any other callback in the second argument is made to count.
static void count_callback(lua_State *L) {
    lua_settop(L, 2);
    if (lua_isnil(L, 2) || lua_iscfunction(L, 2)) lua_pushcclosure(L, counted_call, 1);
}

static int sort(lua_State *L) {
    length(L);
    count_callback(L);
    return write_raw(L);
}

static int for_each(lua_State *L) {
    luaL_checktype(L, 2, LUA_TFUNCTION);
    count_callback(L);
    return call_stock(L);
}

void script_guard_table(lua_State *L) {
    static const luaL_Reg guards[] = {
        {"concat", visit_elements}, {"foreach", for_each},      {"foreachi", for_each}, {"insert", insert_element},
        {"maxn", visit_elements},   {"remove", remove_element}, {"sort", sort},         {NULL, NULL},
    };
    install(L, guards);
}

// MARK: Coroutines

/// Lua ends the process if it cannot grow the stack of a coroutine that is not running, so that stack grows here first.
static int resume(lua_State *L) {
    script_spend(L, 10);
    lua_State *coroutine = lua_tothread(L, 1);
    if (coroutine) {
        script_run *run = &script_vm(L)->run;
        run->is_lenient = true;
        bool has_room = lua_checkstack(coroutine, lua_gettop(L));
        run->is_lenient = false;
        if (!has_room) return luaL_error(L, "too many arguments to resume");
    }
    int count = call_stock(L);
    script_spend(L, 0);
    return count;
}

/// Its upvalues are the stock `resume` and the coroutine.
static int resume_wrapped(lua_State *L) {
    lua_pushvalue(L, lua_upvalueindex(2));
    lua_insert(L, 1);
    int count = resume(L);
    return lua_toboolean(L, -count) ? count - 1 : lua_error(L);
}

/// Its upvalues are the stock `create` and `resume`.
static int wrap(lua_State *L) {
    call_stock(L);
    lua_pushvalue(L, lua_upvalueindex(2));
    lua_insert(L, -2);
    lua_pushcclosure(L, resume_wrapped, 2);
    return 1;
}

void script_guard_coroutine(lua_State *L) {
    lua_getfield(L, -1, "create");
    lua_getfield(L, -2, "resume");
    lua_pushcclosure(L, wrap, 2);
    lua_setfield(L, -2, "wrap");
    install(L, (const luaL_Reg[]){{"resume", resume}, {NULL, NULL}});
}

// MARK: Numbers

/// A number from 0 up to 1, which is left out.
///
/// After `math.randomseed` these are the numbers that Redis draws (rand48). Otherwise they come from SplitMix64.
static double next_random(script_run *run) {
    if (run->is_seeded) {
        run->random = (run->random * 0x5deece66d + 0xb) & 0xffffffffffff;
        return (double)((run->random >> 17) % INT32_MAX) / INT32_MAX;
    }
    uint64_t mixed = run->random += 0x9e3779b97f4a7c15;
    mixed = (mixed ^ mixed >> 30) * 0xbf58476d1ce4e5b9;
    mixed = (mixed ^ mixed >> 27) * 0x94d049bb133111eb;
    return (double)((mixed ^ mixed >> 31) >> 11) * 0x1p-53;
}

static int draw(lua_State *L) {
    double number = next_random(&script_vm(L)->run);
    int count = lua_gettop(L);
    if (count > 2) return luaL_error(L, "wrong number of arguments");
    if (count > 0) {
        double low = count == 2 ? trunc(luaL_checknumber(L, 1)) : 1, high = trunc(luaL_checknumber(L, count));
        luaL_argcheck(L, low <= high, count, "interval is empty");
        number = floor(number * (high - low + 1)) + low;
    }
    lua_pushnumber(L, number);
    return 1;
}

static int seed(lua_State *L) {
    script_run *run = &script_vm(L)->run;
    run->random = (uint64_t)(uint32_t)script_truncate(luaL_checknumber(L, 1)) << 16 | 0x330e;
    run->is_seeded = true;
    return 0;
}

void script_guard_math(lua_State *L) {
    install(L, (const luaL_Reg[]){{"random", draw}, {"randomseed", seed}, {NULL, NULL}});
}

/// The stock function writes outside its buffer if the width is the lowest 32-bit integer.
static int to_hexadecimal(lua_State *L) {
    if (!lua_isnone(L, 2)) {
        lua_pushnumber(L, fmax(-8, fmin(8, luaL_checknumber(L, 2))));
        lua_replace(L, 2);
    }
    return call_stock(L);
}

void script_guard_bit(lua_State *L) { install(L, (const luaL_Reg[]){{"tohex", to_hexadecimal}, {NULL, NULL}}); }
