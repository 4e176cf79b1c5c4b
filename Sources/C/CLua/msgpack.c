// The library cmsgpack, which converts values to MessagePack and back.
#include <float.h>
#include <limits.h>
#include <math.h>

#include "internal.h"

/// Deeper tables are packed as nil, as in Redis; this also ends cycles.
enum { pack_depth_max = 16 };

// MARK: Packing

static void put_tagged(lua_State *L, int tag, uint64_t number, size_t size) {
    script_put_byte(L, tag);
    script_put_integer(L, number, size, true);
}

static void put_integer(lua_State *L, int64_t number) {
    if (number >= -32 && number < 128) {
        script_put_byte(L, (int)number);
        return;
    }
    // A negative number needs one more bit for its sign.
    uint64_t bits = number < 0 ? ~(uint64_t)number << 1 : (uint64_t)number;
    int width = bits >> 32 ? 3 : bits >> 16 ? 2 : bits >> 8 ? 1 : 0;
    put_tagged(L, (number < 0 ? 0xd0 : 0xcc) + width, (uint64_t)number, (size_t)1 << width);
}

static void put_number(lua_State *L, double number) {
    if ((double)script_truncate(number) == number) {
        put_integer(L, script_truncate(number));
    } else if (isinf(number) || (fabs(number) <= FLT_MAX && (float)number == number)) {
        put_tagged(L, 0xca, (script_float){.number = (float)number}.bits, 4);
    } else {
        put_tagged(L, 0xcb, (script_double){.number = number}.bits, 8);
    }
}

/// Appends a length of 16 bits with this tag, or one of 32 bits with the next tag.
static void put_length(lua_State *L, int tag, size_t length) {
    if (length <= 0xffff) put_tagged(L, tag, length, 2); else put_tagged(L, tag + 1, length, 4);
}

static void put_string(lua_State *L) {
    size_t size;
    const char *text = lua_tolstring(L, -1, &size);
    if (size < 32) {
        script_put_byte(L, 0xa0 | (int)size);
    } else if (size <= 0xff) {
        put_tagged(L, 0xd9, size, 1);
    } else {
        put_length(L, 0xda, size);
    }
    script_put(L, text, size);
}

static void put_value(lua_State *L, int depth);

static void put_table(lua_State *L, int depth) {
    luaL_checkstack(L, 4, "too many arguments to pack");
    size_t count = 0;
    double last = 0;
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1), count++) {
        double key = lua_type(L, -2) == LUA_TNUMBER ? lua_tonumber(L, -2) : 0;
        last = key >= 1 && key == floor(key) ? fmax(last, key) : INFINITY;
    }
    bool is_array = last == (double)count;
    if (count < 16) {
        script_put_byte(L, (is_array ? 0x90 : 0x80) | (int)count);
    } else {
        put_length(L, is_array ? 0xdc : 0xde, count);
    }
    if (is_array) {
        for (size_t i = 1; i <= count; i++) {
            lua_rawgeti(L, -1, (int)i);
            put_value(L, depth + 1);
        }
        return;
    }
    for (lua_pushnil(L); lua_next(L, -2);) {
        lua_pushvalue(L, -2);
        put_value(L, depth + 1);
        put_value(L, depth + 1);
    }
}

/// Appends the value on top of the stack, and pops it.
static void put_value(lua_State *L, int depth) {
    script_spend(L, 4);
    int type = lua_type(L, -1);
    if (type == LUA_TSTRING) {
        put_string(L);
    } else if (type == LUA_TNUMBER) {
        put_number(L, lua_tonumber(L, -1));
    } else if (type == LUA_TTABLE && depth < pack_depth_max) {
        put_table(L, depth);
    } else {
        script_put_byte(L, type == LUA_TBOOLEAN ? 0xc2 + lua_toboolean(L, -1) : 0xc0);
    }
    lua_pop(L, 1);
}

static int pack(lua_State *L) {
    int count = lua_gettop(L);
    if (count == 0) return luaL_argerror(L, 0, "MessagePack pack needs input.");
    script_begin_text(L);
    for (int i = 1; i <= count; i++) {
        lua_pushvalue(L, i);
        put_value(L, 0);
    }
    return script_push_text(L);
}

// MARK: Unpacking

static const char *take(lua_State *L, kv_lua_text *input, size_t count) {
    if (count > input->count) luaL_error(L, "Missing bytes in input.");
    input->start += count;
    input->count -= count;
    return input->start - count;
}

/// Takes an integer of 1, 2, 4 or 8 bytes, for a width of 0 to 3.
static uint64_t take_integer(lua_State *L, kv_lua_text *input, int width, bool is_signed) {
    size_t size = (size_t)1 << width;
    return script_read_integer(take(L, input, size), size, true, is_signed);
}

static void push_value(lua_State *L, kv_lua_text *input);

static void push_table(lua_State *L, kv_lua_text *input, uint64_t count, bool is_map) {
    lua_newtable(L);
    for (uint64_t i = 1; i <= count; i++) {
        if (is_map) push_value(L, input); else lua_pushnumber(L, (double)i);
        push_value(L, input);
        lua_rawset(L, -3);
    }
}

static void push_value(lua_State *L, kv_lua_text *input) {
    script_spend(L, 4);
    // The limit of Lua's stack also bounds the recursion.
    luaL_checkstack(L, 4, "too many values at once; use unpack_one or unpack_limit");
    int tag = (uint8_t)*take(L, input, 1);
    if (tag < 0x80 || tag >= 0xe0) {
        lua_pushnumber(L, (int8_t)tag);
    } else if (tag < 0xa0) {
        push_table(L, input, tag & 15, tag < 0x90);
    } else if (tag < 0xc0 || (tag >= 0xd9 && tag <= 0xdb)) {
        size_t size = tag < 0xc0 ? tag & 31 : take_integer(L, input, tag - 0xd9, false);
        script_spend(L, (int64_t)((size < input->count ? size : input->count) >> 8));
        lua_pushlstring(L, take(L, input, size), size);
    } else if (tag == 0xc0) {
        lua_pushnil(L);
    } else if (tag == 0xc2 || tag == 0xc3) {
        lua_pushboolean(L, tag == 0xc3);
    } else if (tag == 0xca) {
        lua_pushnumber(L, (script_float){.bits = (uint32_t)take_integer(L, input, 2, false)}.number);
    } else if (tag == 0xcb) {
        lua_pushnumber(L, (script_double){.bits = take_integer(L, input, 3, false)}.number);
    } else if (tag >= 0xcc && tag <= 0xcf) {
        lua_pushnumber(L, (double)take_integer(L, input, tag - 0xcc, false));
    } else if (tag >= 0xd0 && tag <= 0xd3) {
        lua_pushnumber(L, (double)(int64_t)take_integer(L, input, tag - 0xd0, true));
    } else if (tag >= 0xdc) {
        push_table(L, input, take_integer(L, input, 1 + (tag & 1), false), tag >= 0xde);
    } else {
        luaL_error(L, "Bad data format in input.");
    }
}

/// Returns the offset of the rest, or -1 if there is none, and then up to `count_max` values.
static int unpack_from(lua_State *L, lua_Integer offset, lua_Integer count_max) {
    size_t size;
    const char *bytes = luaL_checklstring(L, 1, &size);
    if (offset < 0 || count_max < 0) return luaL_error(L, "Invalid request to unpack with a negative offset or limit.");
    if ((size_t)offset > size) {
        return luaL_error(L, "Start offset %f greater than input length %d.", (double)offset, (int)size);
    }
    lua_settop(L, 1);
    kv_lua_text input = {bytes + offset, size - (size_t)offset};
    int count = 0;
    for (; input.count > 0 && count < count_max; count++) push_value(L, &input);
    lua_pushinteger(L, input.count == 0 ? -1 : input.start - bytes);
    lua_insert(L, 2);
    return 1 + count;
}

static int unpack(lua_State *L) { return unpack_from(L, 0, INT_MAX) - 1; }
static int unpack_one(lua_State *L) { return unpack_from(L, luaL_optinteger(L, 2, 0), 1); }

static int unpack_limit(lua_State *L) {
    lua_Integer count_max = luaL_checkinteger(L, 2), offset = luaL_optinteger(L, 3, 0);
    // In Redis, a limit of 0 means "all", but only from the start.
    return count_max == 0 && offset == 0 ? unpack(L) : unpack_from(L, offset, count_max);
}

void script_open_msgpack(lua_State *L) {
    static const luaL_Reg functions[] = {
        {"pack", pack}, {"unpack", unpack}, {"unpack_limit", unpack_limit}, {"unpack_one", unpack_one}, {NULL, NULL},
    };
    luaL_register(L, NULL, functions);
}
