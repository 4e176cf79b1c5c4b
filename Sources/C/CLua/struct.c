// The library struct, which converts values to binary records and back.
#include <ctype.h>
#include <limits.h>

#include "internal.h"

typedef struct {
    const char *next;
    bool is_big_endian;
    size_t alignment_max;
    /// The present field: its letter, its size, and the padding before it.
    char letter;
    size_t size, padding;
} format;

static format begin_format(lua_State *L) {
    return (format){luaL_checkstring(L, 1), __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__, 1, 0, 0, 0};
}

static size_t take_number(lua_State *L, format *f, size_t otherwise) {
    if (!isdigit((uint8_t)*f->next)) return otherwise;
    size_t number = 0;
    for (; isdigit((uint8_t)*f->next); f->next++) {
        number = number * 10 + (size_t)(*f->next - '0');
        if (number > INT_MAX) luaL_error(L, "integral size overflow");
    }
    return number;
}

/// Moves to the next field, which would begin at `offset`; returns false at the end of the format.
static bool next_field(lua_State *L, format *f, size_t offset) {
    for (;;) {
        script_spend(L, 2);
        switch (f->letter = *f->next++) {
        case 0: return false;
        case ' ': continue;
        case '<':
        case '>': f->is_big_endian = f->letter == '>'; continue;
        case '!':
            f->alignment_max = take_number(L, f, 8);
            if (f->alignment_max == 0 || f->alignment_max & (f->alignment_max - 1)) {
                luaL_error(L, "alignment %d is not a power of 2", (int)f->alignment_max);
            }
            continue;
        case 'b': case 'B': case 'x': f->size = 1; break;
        case 'h': case 'H': f->size = 2; break;
        case 'f': f->size = 4; break;
        case 'l': case 'L': case 'T': case 'd': f->size = 8; break;
        case 's': f->size = 0; break;
        case 'c': f->size = take_number(L, f, 1); break;
        case 'i': case 'I':
            f->size = take_number(L, f, 4);
            if (f->size > 32) luaL_error(L, "integral size %d is larger than limit of 32", (int)f->size);
            break;
        default: luaL_argerror(L, 1, lua_pushfstring(L, "invalid format option '%c'", f->letter));
        }
        size_t alignment = f->size < f->alignment_max ? f->size : f->alignment_max;
        f->padding = f->size == 0 || f->letter == 'c' ? 0 : (alignment - (offset & (alignment - 1))) & (alignment - 1);
        return true;
    }
}

static bool is_text(const format *f) { return f->letter == 'c' || f->letter == 's'; }

/// The bits that a field stores for a number.
static uint64_t bits_of(const format *f, double number) {
    if (f->letter == 'f') return (script_float){.number = (float)number}.bits;
    if (f->letter == 'd') return (script_double){.number = number}.bits;
    return number >= 0x1p63 && number < 0x1p64 ? (uint64_t)number : (uint64_t)script_truncate(number);
}

static double number_of(const format *f, const char *bytes) {
    bool is_signed = islower((uint8_t)f->letter);
    uint64_t bits = script_read_integer(bytes, f->size, f->is_big_endian, is_signed);
    if (f->letter == 'f') return (script_float){.bits = (uint32_t)bits}.number;
    if (f->letter == 'd') return (script_double){.bits = bits}.number;
    return is_signed ? (double)(int64_t)bits : (double)bits;
}

static int pack(lua_State *L) {
    format f = begin_format(L);
    script_begin_text(L);
    for (int index = 2; next_field(L, &f, script_vm(L)->scratch.count);) {
        script_put_integer(L, 0, f.padding, false);
        if (is_text(&f)) {
            size_t size;
            const char *text = luaL_checklstring(L, index, &size);
            luaL_argcheck(L, size >= f.size, index, "string too short");
            index++;
            script_put(L, text, f.size > 0 ? f.size : size);
            if (f.letter == 's') script_put_byte(L, 0);
        } else {
            uint64_t bits = f.letter == 'x' ? 0 : bits_of(&f, luaL_checknumber(L, index++));
            script_put_integer(L, bits, f.size, f.is_big_endian);
        }
    }
    return script_push_text(L);
}

static int unpack(lua_State *L) {
    format f = begin_format(L);
    size_t size;
    const char *bytes = luaL_checklstring(L, 2, &size);
    lua_Integer position = luaL_optinteger(L, 3, 1);
    luaL_argcheck(L, position > 0, 3, "offset must be 1 or greater");
    size_t offset = (size_t)position - 1;
    lua_settop(L, 2);
    for (; next_field(L, &f, offset); offset += f.size) {
        luaL_checkstack(L, 2, "too many results");
        offset += f.padding;
        if (f.letter == 'c' && f.size == 0) {
            // The field before this one gives the size.
            if (lua_gettop(L) == 2 || !lua_isnumber(L, -1)) return luaL_error(L, "format 'c0' needs a previous size");
            f.size = (size_t)script_truncate(lua_tonumber(L, -1));
            lua_pop(L, 1);
        }
        luaL_argcheck(L, offset <= size && f.size <= size - offset, 2, "data string too short");
        if (f.letter == 's') {
            const char *end = memchr(bytes + offset, 0, size - offset);
            if (!end) return luaL_error(L, "unfinished string in data");
            f.size = (size_t)(end - bytes) - offset + 1;
        }
        script_spend(L, (int64_t)(f.size >> 8));
        if (is_text(&f)) {
            lua_pushlstring(L, bytes + offset, f.size - (f.letter == 's'));
        } else if (f.letter != 'x') {
            lua_pushnumber(L, number_of(&f, bytes + offset));
        }
    }
    lua_pushnumber(L, (double)offset + 1);
    return lua_gettop(L) - 2;
}

static int measure(lua_State *L) {
    format f = begin_format(L);
    size_t size = 0;
    while (next_field(L, &f, size)) {
        luaL_argcheck(L, !is_text(&f) || f.size > 0, 1, "the options 's' and 'c0' have no fixed size");
        size += f.padding + f.size;
    }
    lua_pushnumber(L, (double)size);
    return 1;
}

void script_open_struct(lua_State *L) {
    luaL_register(L, NULL, (const luaL_Reg[]){{"pack", pack}, {"size", measure}, {"unpack", unpack}, {NULL, NULL}});
}
