// cjson.encode and the options of cjson.
//
// The library lua-cjson is not used: it allocates outside Lua's allocator, and so outside the limit on memory.
#include <limits.h>
#include <math.h>
#include <stdio.h>

#include "internal.h"

enum { json_depth_max = 1000 };

const script_json_options script_json_defaults = {
    .sparse_ratio = 2,
    .sparse_safe = 10,
    .encode_depth_max = json_depth_max,
    .decode_depth_max = json_depth_max,
    .precision = 14,
    .keeps_buffer = 1,
    .decodes_invalid = 1,
};

static script_json_options *options(lua_State *L) { return &script_vm(L)->run.json; }

static void refuse(lua_State *L, int index, const char *reason) {
    luaL_error(L, "Cannot serialise %s: %s", luaL_typename(L, index), reason);
}

static void put_string(lua_State *L, int index) {
    static const char special[] = "\"\\/\b\f\n\r\t", letters[] = "\"\\/bfnrt";
    size_t size, plain = 0;
    const char *text = lua_tolstring(L, index, &size);
    script_spend(L, (int64_t)(size >> 4));
    script_put_byte(L, '"');
    for (size_t i = 0; i < size; i++) {
        uint8_t byte = (uint8_t)text[i];
        if (byte >= 0x20 && byte != 0x7f && byte != '"' && byte != '\\' && byte != '/') continue;
        script_spend(L, 1);
        script_put(L, text + plain, i - plain);
        plain = i + 1;
        const char *found = byte ? strchr(special, byte) : NULL;
        if (found) {
            script_put(L, (char[]){'\\', letters[found - special]}, 2);
        } else {
            script_put(L, (char[]){'\\', 'u', '0', '0', (char)('0' + (byte >> 4)), "0123456789abcdef"[byte & 15]}, 6);
        }
    }
    script_put(L, text + plain, size - plain);
    script_put_byte(L, '"');
}

static void put_number(lua_State *L, int index) {
    double number = lua_tonumber(L, index);
    char text[32];
    script_spend(L, 10);
    if (!isfinite(number) && options(L)->encodes_invalid == 0) refuse(L, index, "must not be NaN or Inf");
    if (!isfinite(number) && options(L)->encodes_invalid == 2) {
        script_put_text(L, "null");
    } else if (isnan(number)) {
        script_put_text(L, "nan");
    } else {
        script_put(L, text, (size_t)snprintf(text, sizeof text, "%.*g", options(L)->precision, number));
    }
}

/// The length of the table on top of the stack as an array, or 0 if it is an object.
static int array_length(lua_State *L) {
    double last = 0, count = 0;
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1), count++) {
        double key = lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;
        if (key < 1 || key != floor(key) || key >= INT_MAX) {
            lua_pop(L, 2);
            return 0;
        }
        last = fmax(last, key);
    }
    script_json_options *json = options(L);
    if (json->sparse_ratio == 0 || last <= count * json->sparse_ratio || last <= json->sparse_safe) return (int)last;
    if (!json->converts_sparse) refuse(L, -1, "excessively sparse array");
    return 0;
}

static void put_value(lua_State *L, int depth);

static void put_table(lua_State *L, int depth) {
    if (depth > options(L)->encode_depth_max || !lua_checkstack(L, 4)) {
        luaL_error(L, "Cannot serialise, excessive nesting (%d)", depth);
    }
    int length = array_length(L);
    script_put_byte(L, length > 0 ? '[' : '{');
    for (int i = 1; i <= length; i++) {
        if (i > 1) script_put_byte(L, ',');
        lua_rawgeti(L, -1, i);
        put_value(L, depth);
    }
    if (length == 0) {
        lua_pushnil(L);
        for (bool is_first = true; lua_next(L, -2); is_first = false) {
            if (!is_first) script_put_byte(L, ',');
            if (lua_type(L, -2) == LUA_TSTRING) {
                put_string(L, -2);
            } else if (lua_type(L, -2) == LUA_TNUMBER) {
                script_put_byte(L, '"');
                put_number(L, -2);
                script_put_byte(L, '"');
            } else {
                refuse(L, -2, "table key must be a number or string");
            }
            script_put_byte(L, ':');
            put_value(L, depth);
        }
    }
    script_put_byte(L, length > 0 ? ']' : '}');
}

/// Appends the value on top of the stack, and pops it.
static void put_value(lua_State *L, int depth) {
    script_spend(L, 2);
    switch (lua_type(L, -1)) {
    case LUA_TSTRING: put_string(L, -1); break;
    case LUA_TNUMBER: put_number(L, -1); break;
    case LUA_TBOOLEAN: script_put_text(L, lua_toboolean(L, -1) ? "true" : "false"); break;
    case LUA_TTABLE: put_table(L, depth + 1); break;
    case LUA_TNIL:
    case LUA_TLIGHTUSERDATA: script_put_text(L, "null"); break;
    default: refuse(L, -1, "type not supported");
    }
    lua_pop(L, 1);
}

static int encode(lua_State *L) {
    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    script_begin_text(L);
    put_value(L, 0);
    return script_push_text(L);
}

// MARK: Options

/// Sets an option if the argument is given, and pushes its value.
static int number_option(lua_State *L, int index, int *option, int min, int max) {
    if (!lua_isnoneornil(L, index)) {
        lua_Integer value = luaL_checkinteger(L, index);
        if (value < min || value > max) {
            luaL_argerror(L, index, lua_pushfstring(L, "expected integer between %d and %d", min, max));
        }
        *option = (int)value;
    }
    lua_pushinteger(L, *option);
    return 1;
}

/// Sets an option if the first argument is given, and pushes its value.
static int switch_option(lua_State *L, int *option) {
    static const char *const names[] = {"off", "on", "null", NULL};
    if (!lua_isnoneornil(L, 1)) {
        *option = lua_isboolean(L, 1) ? lua_toboolean(L, 1) : luaL_checkoption(L, 1, NULL, names);
    }
    if (*option == 2) lua_pushstring(L, names[2]); else lua_pushboolean(L, *option);
    return 1;
}

static int sparse_array(lua_State *L) {
    lua_settop(L, 3);
    switch_option(L, &options(L)->converts_sparse);
    number_option(L, 2, &options(L)->sparse_ratio, 0, INT_MAX);
    number_option(L, 3, &options(L)->sparse_safe, 0, INT_MAX);
    return 3;
}

static int encode_depth(lua_State *L) { return number_option(L, 1, &options(L)->encode_depth_max, 1, INT_MAX); }
static int decode_depth(lua_State *L) { return number_option(L, 1, &options(L)->decode_depth_max, 1, INT_MAX); }
static int precision(lua_State *L) { return number_option(L, 1, &options(L)->precision, 1, 14); }
static int keep_buffer(lua_State *L) { return switch_option(L, &options(L)->keeps_buffer); }
static int encode_invalid(lua_State *L) { return switch_option(L, &options(L)->encodes_invalid); }
static int decode_invalid(lua_State *L) { return switch_option(L, &options(L)->decodes_invalid); }

/// The new table shares the script's options with `cjson`.
static int new_library(lua_State *L) {
    lua_newtable(L);
    script_open_json(L);
    return 1;
}

void script_open_json(lua_State *L) {
    static const luaL_Reg functions[] = {
        {"decode", script_decode_json},
        {"decode_invalid_numbers", decode_invalid},
        {"decode_max_depth", decode_depth},
        {"encode", encode},
        {"encode_invalid_numbers", encode_invalid},
        {"encode_keep_buffer", keep_buffer},
        {"encode_max_depth", encode_depth},
        {"encode_number_precision", precision},
        {"encode_sparse_array", sparse_array},
        {"new", new_library},
        {NULL, NULL},
    };
    luaL_register(L, NULL, functions);
    lua_pushlightuserdata(L, NULL);
    lua_setfield(L, -2, "null");
}
