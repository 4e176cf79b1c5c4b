// cjson.decode.
#include <ctype.h>
#include <stdlib.h>

#include "internal.h"

/// Lua ends every string with a zero byte, so reading stops there without a check of the length.
typedef struct {
    lua_State *L;
    const char *start, *next;
    int depth;
} decoder;

static int position(decoder *d) { return (int)(d->next - d->start) + 1; }

static void refuse_as(decoder *d, const char *expected, const char *found) {
    luaL_error(d->L, "Expected %s but found %s at character %d", expected, found, position(d));
}

/// Refuses the next token, and names it as lua-cjson does.
static void refuse(decoder *d, const char *expected) {
    static const char marks[] = "{}[]:,\"";
    static const char *const names[] = {
        "T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_COLON", "T_COMMA", "T_STRING", "T_END",
    };
    const char *mark = strchr(marks, *d->next);
    refuse_as(d, expected, mark ? names[mark - marks] : isdigit((uint8_t)*d->next) ? "T_NUMBER" : "invalid token");
}

static char peek(decoder *d) {
    while (*d->next == ' ' || *d->next == '\t' || *d->next == '\n' || *d->next == '\r') d->next++;
    return *d->next;
}

static bool take(decoder *d, const char *word) {
    size_t size = strlen(word);
    if (peek(d) != *word || strncmp(d->next, word, size) != 0) return false;
    d->next += size;
    return true;
}

/// The number in an escape like `\u00e9`, or -1.
static long code_unit(const char *escape) {
    if (escape[0] != '\\' || escape[1] != 'u') return -1;
    long unit = 0;
    for (int i = 2; i < 6; i++) {
        int digit = (uint8_t)escape[i];
        if (!isxdigit(digit)) return -1;
        unit = unit << 4 | (isdigit(digit) ? digit - '0' : tolower(digit) - 'a' + 10);
    }
    return unit;
}

/// Appends the UTF-8 of one `\u` escape, or of a surrogate pair.
static void put_code_point(decoder *d) {
    long point = code_unit(d->next), low = point >> 10 == 0x36 ? code_unit(d->next + 6) : 0;
    if (low >> 10 == 0x37) {
        point = 0x10000 + ((point & 0x3ff) << 10 | (low & 0x3ff));
        d->next += 6;
    } else if (point < 0 || point >> 11 == 0x1b) {
        refuse_as(d, "value", "invalid unicode escape code");
    }
    d->next += 6;
    int more = point < 0x80 ? 0 : point < 0x800 ? 1 : point < 0x10000 ? 2 : 3;
    script_put_byte(d->L, (int)(point >> 6 * more) | (const int[]){0, 0xc0, 0xe0, 0xf0}[more]);
    while (more-- > 0) script_put_byte(d->L, 0x80 | (int)(point >> 6 * more & 0x3f));
}

/// Pushes the string whose opening quote was taken.
static void push_string(decoder *d) {
    static const char letters[] = "\"\\/bfnrt", special[] = "\"\\/\b\f\n\r\t";
    script_begin_text(d->L);
    for (;;) {
        size_t size = strcspn(d->next, "\"\\");
        script_put(d->L, d->next, size);
        d->next += size;
        if (*d->next == '"') break;
        if (*d->next == 0) refuse_as(d, "value", "unexpected end of string");
        script_spend(d->L, 1);
        if (d->next[1] == 'u') {
            put_code_point(d);
            continue;
        }
        const char *letter = d->next[1] ? strchr(letters, d->next[1]) : NULL;
        if (!letter) refuse_as(d, "value", "invalid escape code");
        script_put_byte(d->L, special[letter - letters]);
        d->next += 2;
    }
    d->next++;
    script_push_text(d->L);
}

static void push_number(decoder *d) {
    const char *digits = d->next + (*d->next == '-');
    bool has_prefix = *digits == '0' && (isdigit((uint8_t)digits[1]) || (digits[1] | 0x20) == 'x');
    bool is_valid = isdigit((uint8_t)*digits) && !has_prefix;
    char *end;
    double number = strtod(d->next, &end);
    if (end == d->next || *d->next == '.' || isspace((uint8_t)*d->next)) refuse(d, "value");
    if (!is_valid && !script_vm(d->L)->run.json.decodes_invalid) refuse_as(d, "value", "invalid number");
    d->next = end;
    lua_pushnumber(d->L, number);
}

static void push_value(decoder *d);

/// Pushes the object or array whose opening bracket was taken.
static void push_table(decoder *d, bool is_object) {
    lua_State *L = d->L;
    if (++d->depth > script_vm(L)->run.json.decode_depth_max || !lua_checkstack(L, 4)) {
        luaL_error(L, "Found too many nested data structures (%d) at character %d", d->depth, position(d) - 1);
    }
    lua_newtable(L);
    for (int count = 0; !take(d, is_object ? "}" : "]"); count++) {
        if (count > 0 && !take(d, ",")) refuse(d, is_object ? "comma or object end" : "comma or array end");
        if (is_object) {
            if (!take(d, "\"")) refuse(d, "object key string");
            push_string(d);
            if (!take(d, ":")) refuse(d, "colon");
        }
        push_value(d);
        if (is_object) lua_rawset(L, -3); else lua_rawseti(L, -2, count + 1);
    }
    d->depth--;
}

static void push_value(decoder *d) {
    script_spend(d->L, 4);
    if (take(d, "\"")) {
        push_string(d);
    } else if (take(d, "{")) {
        push_table(d, true);
    } else if (take(d, "[")) {
        push_table(d, false);
    } else if (take(d, "true")) {
        lua_pushboolean(d->L, true);
    } else if (take(d, "false")) {
        lua_pushboolean(d->L, false);
    } else if (take(d, "null")) {
        lua_pushlightuserdata(d->L, NULL);
    } else {
        push_number(d);
    }
}

int script_decode_json(lua_State *L) {
    luaL_argcheck(L, lua_gettop(L) == 1, 1, "expected 1 argument");
    size_t size;
    const char *text = luaL_checklstring(L, 1, &size);
    script_spend(L, (int64_t)(size >> 4));
    if (size >= 2 && (!text[0] || !text[1])) return luaL_error(L, "JSON parser does not support UTF-16 or UTF-32");
    decoder d = {L, text, text, 0};
    push_value(&d);
    // Programs in C may store a text with its terminator, or pad it with zeros.
    while (peek(&d) == 0 && d.next < text + size) d.next++;
    if (d.next < text + size) refuse(&d, "the end");
    return 1;
}
