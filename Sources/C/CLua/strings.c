// The string functions whose stock versions can run without bound: find, match, gmatch, gsub and rep.
#define _GNU_SOURCE
#include "pattern.h"

/// Prepares to match the strings at two indices.
static void prepare(script_matcher *m, lua_State *L, int text_index, int pattern_index) {
    size_t text_size, pattern_size;
    m->L = L;
    m->text = luaL_checklstring(L, text_index, &text_size);
    m->text_end = m->text + text_size;
    m->pattern = luaL_checklstring(L, pattern_index, &pattern_size);
    m->pattern_end = m->pattern + pattern_size;
    m->work = 0;
    m->depth = 0;
}

/// Removes a leading `^` from the pattern, and returns whether there was one.
static bool take_anchor(script_matcher *m) {
    bool is_anchored = m->pattern < m->pattern_end && *m->pattern == '^';
    m->pattern += is_anchored;
    return is_anchored;
}

/// Pushes a capture; in a pattern without captures, the first one is the whole match.
static void push_capture(script_matcher *m, int index, const char *start, const char *end) {
    if (index >= m->capture_count) {
        if (index > 0) luaL_error(m->L, "invalid capture index");
        lua_pushlstring(m->L, start, (size_t)(end - start));
    } else if (m->captures[index].size == script_capture_open) {
        luaL_error(m->L, "unfinished capture");
    } else if (m->captures[index].size == script_capture_position) {
        lua_pushinteger(m->L, m->captures[index].start - m->text + 1);
    } else {
        script_spend(m->L, m->captures[index].size >> 8);
        lua_pushlstring(m->L, m->captures[index].start, (size_t)m->captures[index].size);
    }
}

static int push_captures(script_matcher *m, const char *start, const char *end, int count_min) {
    int count = m->capture_count > count_min ? m->capture_count : count_min;
    luaL_checkstack(m->L, count, "too many captures");
    for (int index = 0; index < count; index++) push_capture(m, index, start, end);
    return count;
}

/// Finds the first match at or after `*start`, and returns its end or null.
static const char *search(script_matcher *m, const char **start, bool is_anchored) {
    for (; *start <= m->text_end; ++*start) {
        const char *end = script_match(m, *start);
        if (end || is_anchored) return end;
    }
    return NULL;
}

/// The place in the text that the third argument names.
static const char *first_place(script_matcher *m) {
    ptrdiff_t size = m->text_end - m->text, position = luaL_optinteger(m->L, 3, 1);
    if (position < 0) position += size + 1;
    return m->text + (position < 1 ? 0 : position > size ? size : position - 1);
}

static int find(lua_State *L) {
    script_matcher m;
    prepare(&m, L, 1, 2);
    const char *start = first_place(&m), *end;
    size_t size = (size_t)(m.pattern_end - m.pattern);
    if (lua_toboolean(L, 4) || !strpbrk(m.pattern, "^$*+?.([%-")) {
        const char *found = memmem(start, (size_t)(m.text_end - start), m.pattern, size);
        script_spend(L, ((found ? found : m.text_end) - start + (ptrdiff_t)size) >> 5);
        m.capture_count = 0;
        start = found;
        end = found ? found + size : NULL;
    } else {
        end = search(&m, &start, take_anchor(&m));
    }
    if (!end) {
        lua_pushnil(L);
        return 1;
    }
    lua_pushinteger(L, start - m.text + 1);
    lua_pushinteger(L, end - m.text);
    return 2 + push_captures(&m, start, end, 0);
}

static int match(lua_State *L) {
    script_matcher m;
    prepare(&m, L, 1, 2);
    const char *start = first_place(&m), *end = search(&m, &start, take_anchor(&m));
    if (end) return push_captures(&m, start, end, 1);
    lua_pushnil(L);
    return 1;
}

/// Its upvalues are the text, the pattern, and the offset at which the search goes on.
static int next_match(lua_State *L) {
    script_matcher m;
    prepare(&m, L, lua_upvalueindex(1), lua_upvalueindex(2));
    const char *start = m.text + lua_tointeger(L, lua_upvalueindex(3)), *end = search(&m, &start, false);
    if (!end) return 0;
    lua_pushinteger(L, end - m.text + (end == start));
    lua_replace(L, lua_upvalueindex(3));
    return push_captures(&m, start, end, 1);
}

static int match_all(lua_State *L) {
    luaL_checkstring(L, 1);
    luaL_checkstring(L, 2);
    lua_settop(L, 2);
    lua_pushinteger(L, 0);
    lua_pushcclosure(L, next_match, 3);
    return 1;
}

/// Adds the third argument to the result, with captures in place of `%0` to `%9`.
static void add_template(script_matcher *m, luaL_Buffer *result, const char *start, const char *end) {
    size_t size;
    const char *template = lua_tolstring(m->L, 3, &size);
    script_spend(m->L, (int64_t)(size >> 4));
    for (size_t i = 0; i < size; i++) {
        // Lua ends every string with a zero byte, which a last `%` escapes.
        bool is_escaped = template[i] == '%';
        char character = template[i += is_escaped];
        if (!is_escaped || character < '0' || character > '9') {
            luaL_addchar(result, character);
            continue;
        }
        script_spend(m->L, 1);
        if (character == '0') {
            lua_pushlstring(m->L, start, (size_t)(end - start));
        } else {
            push_capture(m, character - '1', start, end);
        }
        luaL_addvalue(result);
    }
}

static void add_replacement(script_matcher *m, luaL_Buffer *result, const char *start, const char *end) {
    lua_State *L = m->L;
    script_spend(L, 1);
    if (lua_isstring(L, 3)) {
        add_template(m, result, start, end);
        return;
    }
    if (lua_istable(L, 3)) {
        push_capture(m, 0, start, end);
        lua_gettable(L, 3);
    } else {
        lua_pushvalue(L, 3);
        lua_call(L, push_captures(m, start, end, 1), 1);
    }
    if (!lua_toboolean(L, -1)) {
        lua_pop(L, 1);
        lua_pushlstring(L, start, (size_t)(end - start));
    } else if (!lua_isstring(L, -1)) {
        luaL_error(L, "invalid replacement value (a %s)", luaL_typename(L, -1));
    }
    luaL_addvalue(result);
}

static int substitute(lua_State *L) {
    script_matcher m;
    prepare(&m, L, 1, 2);
    lua_Integer count = 0, count_max = luaL_optinteger(L, 4, m.text_end - m.text + 1);
    bool is_replacement = lua_isstring(L, 3) || lua_istable(L, 3) || lua_isfunction(L, 3);
    luaL_argcheck(L, is_replacement, 3, "string/function/table expected");
    bool is_anchored = take_anchor(&m);
    luaL_Buffer result;
    luaL_buffinit(L, &result);
    const char *rest = m.text;
    while (count < count_max) {
        const char *end = script_match(&m, rest);
        if (end) {
            count++;
            add_replacement(&m, &result, rest, end);
        }
        if (end && end > rest) {
            rest = end;
        } else if (rest < m.text_end) {
            luaL_addchar(&result, *rest++);
        } else {
            break;
        }
        if (is_anchored) break;
    }
    luaL_addlstring(&result, rest, (size_t)(m.text_end - rest));
    luaL_pushresult(&result);
    lua_pushinteger(L, count);
    return 2;
}

static int repeat(lua_State *L) {
    size_t size;
    const char *text = luaL_checklstring(L, 1, &size);
    lua_Integer count = luaL_checkinteger(L, 2);
    kv_lua *vm = script_vm(L);
    script_begin_text(L);
    if (size == 0 || count <= 0) return script_push_text(L);
    if ((size_t)count > vm->run.bytes_max / size) return script_stop(L, kv_lua_end_memory);
    size_t total = size * (size_t)count;
    script_spend(L, (int64_t)(total >> 8));
    char *bytes = memcpy(script_extend(L, &vm->scratch, total), text, size);
    for (size_t done = size; done < total; done *= 2) {
        memcpy(bytes + done, bytes, done < total - done ? done : total - done);
    }
    return script_push_text(L);
}

void script_guard_string(lua_State *L) {
    static const luaL_Reg functions[] = {
        {"find", find},   {"gfind", match_all}, {"gmatch", match_all}, {"gsub", substitute},
        {"match", match}, {"rep", repeat},      {NULL, NULL},
    };
    luaL_register(L, NULL, functions);
}
