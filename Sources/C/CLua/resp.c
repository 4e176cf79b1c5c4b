// Converts replies to Lua values and back, by the rules of Redis.
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "internal.h"

enum { reply_depth_max = 200 };

int script_raw_field(lua_State *L, const char *name) {
    lua_pushstring(L, name);
    lua_rawget(L, -2);
    return lua_type(L, -1);
}

void script_wrap(lua_State *L, const char *name) {
    lua_createtable(L, 0, 1);
    lua_insert(L, -2);
    lua_setfield(L, -2, name);
}

// MARK: From replies to values

/// Removes `count` bytes and the end of their line from the input, and returns their address.
static const char *take(lua_State *L, kv_lua_text *input, size_t count) {
    if (input->count < 2 || count > input->count - 2) luaL_error(L, "internal: the reply of a command is incomplete");
    const char *start = input->start;
    input->start += count + 2;
    input->count -= count + 2;
    return start;
}

/// Reads the digits before `end`, which may have a minus sign. `strtoll` takes five times as long.
static int64_t read_decimal(const char *text, const char *end) {
    bool is_negative = *text == '-';
    uint64_t number = 0;
    for (text += is_negative; text < end; text++) number = 10 * number + (uint64_t)(*text - '0');
    return (int64_t)(is_negative ? -number : number);
}

static void push_value(lua_State *L, kv_lua_text *input);

static void push_table(lua_State *L, kv_lua_text *input, char type, int count) {
    luaL_checkstack(L, 4, "the reply of a command is nested too deeply");
    bool is_list = type == '*';
    lua_createtable(L, is_list ? count : 0, is_list ? 0 : count);
    for (int i = 1; i <= count; i++) {
        script_spend(L, 1);
        push_value(L, input);
        if (is_list) {
            lua_rawseti(L, -2, i);
            continue;
        }
        if (type == '%') push_value(L, input); else lua_pushboolean(L, true);
        lua_rawset(L, -3);
    }
    if (!is_list) script_wrap(L, type == '%' ? "map" : "set");
}

static void push_value(lua_State *L, kv_lua_text *input) {
    const char *end = memchr(input->start, '\r', input->count);
    size_t size = end ? (size_t)(end - input->start) : input->count;
    const char *line = take(L, input, size);
    char type = *line++;
    int64_t number = type == ':' || type == '$' || type == '*' || type == '%' || type == '~' || type == '='
        ? read_decimal(line, end)
        : 0;
    if (type == ':') {
        lua_pushnumber(L, (double)number);
    } else if (type == '$' && number >= 0) {
        lua_pushlstring(L, take(L, input, (size_t)number), (size_t)number);
    } else if ((type == '*' || type == '%' || type == '~') && number >= 0) {
        push_table(L, input, type, (int)number);
    } else if (type == '+' || type == '-' || type == '(') {
        lua_pushlstring(L, line, size - 1);
        script_wrap(L, type == '+' ? "ok" : type == '-' ? "err" : "big_number");
    } else if (type == ',') {
        lua_pushnumber(L, strtod(line, NULL));
        script_wrap(L, "double");
    } else if (type == '=' && number >= 4) {
        const char *text = take(L, input, (size_t)number);
        lua_pushlstring(L, text, 3);
        script_wrap(L, "format");
        lua_pushlstring(L, text + 4, (size_t)number - 4);
        lua_setfield(L, -2, "string");
        script_wrap(L, "verbatim_string");
    } else if (type == '_') {
        lua_pushnil(L);
    } else {
        lua_pushboolean(L, type == '#' && *line == 't');
    }
}

bool script_push_reply(lua_State *L, const kv_lua_answer *answer) {
    kv_lua_text text = answer->text;
    switch (answer->form) {
    case kv_lua_form_string: lua_pushlstring(L, text.start, text.count); return true;
    case kv_lua_form_integer: lua_pushnumber(L, (double)answer->integer); return true;
    case kv_lua_form_resp: push_value(L, &text); break;
    }
    return *answer->text.start != '-';
}

// MARK: From values to replies

/// Writes a number so that it ends at `end`, and returns its start; it takes at most 20 bytes.
static char *write_decimal(char *end, int64_t number) {
    uint64_t rest = number < 0 ? -(uint64_t)number : (uint64_t)number;
    do *--end = (char)('0' + rest % 10); while (rest /= 10);
    if (number < 0) *--end = '-';
    return end;
}

kv_lua_text script_write_number(char room[script_number_bytes_max], double number) {
    if (!script_is_whole(number)) return (kv_lua_text){room, script_format_number(room, number)};
    char *end = room + script_number_bytes_max, *start = write_decimal(end, (int64_t)number);
    return (kv_lua_text){start, (size_t)(end - start)};
}

static void put_head(lua_State *L, char type, int64_t number) {
    char line[1 + 20 + 2], *end = line + sizeof line, *start = write_decimal(end - 2, number);
    *--start = type;
    memcpy(end - 2, "\r\n", 2);
    script_put(L, start, (size_t)(end - start));
}

/// Appends a line, or a bulk string if the type is `$`; line breaks in the text become spaces.
static void put_line(lua_State *L, char type, const char *text, size_t size) {
    if (type == '$') put_head(L, type, (int64_t)size); else script_put_byte(L, type);
    char *line = script_extend(L, &script_vm(L)->scratch, size);
    for (size_t i = 0; i < size; i++) line[i] = text[i] == '\r' || text[i] == '\n' ? ' ' : text[i];
    script_put(L, "\r\n", 2);
}

/// Appends the string on top of the stack; with a format it is a verbatim string.
static void put_string(lua_State *L, const char *format) {
    size_t size;
    const char *text = lua_tolstring(L, -1, &size);
    put_head(L, format ? '=' : '$', (int64_t)size + (format ? 4 : 0));
    if (format) {
        char prefix[5];
        snprintf(prefix, sizeof prefix, "%-3.3s:", format);
        script_put(L, prefix, 4);
    }
    script_put(L, text, size);
    script_put(L, "\r\n", 2);
}

/// Appends the keys of the table on top of the stack, and for a map also the values.
static void put_members(lua_State *L, bool is_map, bool is_resp3, int depth) {
    int64_t count = 0;
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) count++;
    put_head(L, !is_resp3 ? '*' : is_map ? '%' : '~', is_map && !is_resp3 ? 2 * count : count);
    for (lua_pushnil(L); lua_next(L, -2);) {
        lua_pushvalue(L, -2);
        script_put_reply(L, depth + 1);
        if (is_map) script_put_reply(L, depth + 1); else lua_pop(L, 1);
    }
}

/// Pushes a field of the table on top of the stack if the field has this type.
static bool has_field(lua_State *L, const char *name, int type) {
    if (script_raw_field(L, name) == type) return true;
    lua_pop(L, 1);
    return false;
}

static bool put_verbatim(lua_State *L, bool is_resp3) {
    int top = lua_gettop(L);
    if (has_field(L, "verbatim_string", LUA_TTABLE) && has_field(L, "format", LUA_TSTRING)) {
        lua_insert(L, -2);
        if (has_field(L, "string", LUA_TSTRING)) {
            put_string(L, is_resp3 ? lua_tostring(L, -3) : NULL);
            return true;
        }
    }
    lua_settop(L, top);
    return false;
}

/// Appends the table on top of the stack, and may leave more values there.
static void put_table(lua_State *L, bool is_resp3, int depth) {
    if (has_field(L, "err", LUA_TSTRING)) {
        put_line(L, '-', lua_tostring(L, -1), strlen(lua_tostring(L, -1)));
    } else if (has_field(L, "ok", LUA_TSTRING)) {
        put_line(L, '+', lua_tostring(L, -1), strlen(lua_tostring(L, -1)));
    } else if (depth >= reply_depth_max || !lua_checkstack(L, 8)) {
        script_put_text(L, "-ERR reached lua stack limit\r\n");
    } else if (has_field(L, "double", LUA_TNUMBER)) {
        char text[script_number_bytes_max];
        double number = lua_tonumber(L, -1);
        // Redis drops the sign of NaN in a reply, but not in an argument.
        put_line(L, is_resp3 ? ',' : '$', text, script_format_number(text, isnan(number) ? NAN : number));
    } else if (has_field(L, "big_number", LUA_TSTRING)) {
        put_line(L, is_resp3 ? '(' : '$', lua_tostring(L, -1), lua_objlen(L, -1));
    } else if (has_field(L, "map", LUA_TTABLE)) {
        put_members(L, true, is_resp3, depth);
    } else if (has_field(L, "set", LUA_TTABLE)) {
        put_members(L, false, is_resp3, depth);
    } else if (!put_verbatim(L, is_resp3)) {
        // The list ends before its first nil.
        int count = 0;
        for (; lua_rawgeti(L, -1, count + 1), !lua_isnil(L, -1); lua_pop(L, 1)) count++;
        lua_pop(L, 1);
        put_head(L, '*', count);
        for (int i = 1; i <= count; i++) {
            lua_rawgeti(L, -1, i);
            script_put_reply(L, depth + 1);
        }
    }
}

void script_put_reply(lua_State *L, int depth) {
    kv_lua *vm = script_vm(L);
    bool is_resp3 = vm->run.job->is_resp3;
    int top = lua_gettop(L), type = lua_type(L, -1);
    script_spend(L, 1);
    if (type == LUA_TSTRING) {
        put_string(L, NULL);
    } else if (type == LUA_TNUMBER) {
        put_head(L, ':', script_truncate(lua_tonumber(L, -1)));
    } else if (type == LUA_TTABLE) {
        put_table(L, is_resp3, depth);
    } else if (type == LUA_TBOOLEAN && vm->run.is_resp3 && is_resp3) {
        script_put_text(L, lua_toboolean(L, -1) ? "#t\r\n" : "#f\r\n");
    } else if (type == LUA_TBOOLEAN && (vm->run.is_resp3 || lua_toboolean(L, -1))) {
        put_head(L, ':', lua_toboolean(L, -1));
    } else {
        script_put_text(L, is_resp3 ? "_\r\n" : "$-1\r\n");
    }
    lua_settop(L, top - 1);
    // A small table can hold the same long string, or itself, many times.
    if (vm->scratch.count > vm->run.job->reply_bytes_max) script_stop(L, kv_lua_end_long_reply);
}
