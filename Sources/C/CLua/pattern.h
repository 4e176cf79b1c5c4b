// Matches Lua's patterns with counted steps; the stock matcher can backtrack for years without calling a hook.
#ifndef CLUA_PATTERN_H
#define CLUA_PATTERN_H

#include "internal.h"

enum { script_capture_open = -1, script_capture_position = -2 };

typedef struct {
    lua_State *L;
    const char *text, *text_end;
    const char *pattern, *pattern_end;
    /// Comparisons that are not yet paid for.
    size_t work;
    int depth;
    int capture_count;
    struct {
        const char *start;
        /// A length, or one of the two constants above.
        ptrdiff_t size;
    } captures[LUA_MAXCAPTURES];
} script_matcher;

/// Returns the end of the match that begins at `start`, or null.
const char *script_match(script_matcher *matcher, const char *start);

#endif
