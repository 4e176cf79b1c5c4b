// Makes the tables that scripts share read-only.
//
// Stock Lua has no read-only tables. Scripts therefore see an empty *view*, whose metatable forwards reads and refuses
// writes. The functions that ignore metatables are replaced, and none of them returns the table behind a view.
#include "internal.h"

static int refuse_write(lua_State *L) { return luaL_error(L, "Attempt to modify a readonly table"); }

static int refuse_read(lua_State *L) {
    const char *name = lua_isstring(L, 2) ? lua_tostring(L, 2) : luaL_typename(L, 2);
    return luaL_error(L, "Script attempted to access nonexistent global variable '%s'", name);
}

void script_protect(lua_State *L) {
    lua_newtable(L);
    lua_createtable(L, 0, 3);
    lua_pushvalue(L, -3);
    lua_setfield(L, -2, "__index");
    lua_pushcfunction(L, refuse_write);
    lua_setfield(L, -2, "__newindex");
    // `getmetatable` returns the view itself, which is as read-only as a metatable must be.
    lua_pushvalue(L, -2);
    lua_setfield(L, -2, "__metatable");
    lua_setmetatable(L, -2);
    lua_replace(L, -2);
}

void script_make_strict(lua_State *L) {
    lua_pushcfunction(L, refuse_read);
    script_wrap(L, "__index");
    lua_setmetatable(L, -2);
}

static bool is_view(lua_State *L, int index) {
    if (!luaL_getmetafield(L, index, "__newindex")) return false;
    bool is_refused = lua_tocfunction(L, -1) == refuse_write;
    lua_pop(L, 1);
    return is_refused;
}

void script_check_writable(lua_State *L, int index) {
    if (is_view(L, index)) refuse_write(L);
}

/// Checks that the first argument is a table, and replaces a view with the table behind it.
static void look_through(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    if (is_view(L, 1) && luaL_getmetafield(L, 1, "__index")) lua_replace(L, 1);
}

static int raw_get(lua_State *L) {
    look_through(L);
    luaL_checkany(L, 2);
    lua_settop(L, 2);
    lua_rawget(L, 1);
    return 1;
}

static int next(lua_State *L) {
    look_through(L);
    lua_settop(L, 2);
    if (lua_next(L, 1)) return 2;
    lua_pushnil(L);
    return 1;
}

static int pairs(lua_State *L) {
    luaL_checktype(L, 1, LUA_TTABLE);
    lua_pushvalue(L, lua_upvalueindex(1));
    lua_pushvalue(L, 1);
    lua_pushnil(L);
    return 3;
}

void script_open_raw_access(lua_State *L) {
    lua_pushcfunction(L, raw_get);
    lua_setfield(L, -2, "rawget");
    lua_pushcfunction(L, next);
    lua_pushvalue(L, -1);
    lua_setfield(L, -3, "next");
    lua_pushcclosure(L, pairs, 1);
    lua_setfield(L, -2, "pairs");
}
