#include "pattern.h"

#include <ctype.h>

enum { depth_max = 1000 };

static const char *match_rest(script_matcher *m, const char *text, const char *pattern);

/// Four comparisons cost one step.
static void work(script_matcher *m, size_t count) {
    m->work += count;
    if (m->work < 64) return;
    script_spend(m->L, (int64_t)(m->work >> 2));
    m->work = 0;
}

static bool is_in_class(int byte, int letter) {
    bool is_in;
    switch (tolower(letter)) {
    case 'a': is_in = isalpha(byte); break;
    case 'c': is_in = iscntrl(byte); break;
    case 'd': is_in = isdigit(byte); break;
    case 'l': is_in = islower(byte); break;
    case 'p': is_in = ispunct(byte); break;
    case 's': is_in = isspace(byte); break;
    case 'u': is_in = isupper(byte); break;
    case 'w': is_in = isalnum(byte); break;
    case 'x': is_in = isxdigit(byte); break;
    case 'z': is_in = byte == 0; break;
    default: return byte == letter;
    }
    return isupper(letter) ? !is_in : is_in;
}

/// Whether the item from `item` up to `end` accepts a byte.
static bool accepts(script_matcher *m, const char *item, const char *end, char character) {
    int byte = (uint8_t)character;
    work(m, (size_t)(end - item));
    if (*item == '.') return true;
    if (*item == '%') return is_in_class(byte, (uint8_t)item[1]);
    if (*item != '[') return *item == character;
    bool is_negated = item[1] == '^';
    const uint8_t *member = (const uint8_t *)item + 1 + is_negated, *bracket = (const uint8_t *)end - 1;
    while (member < bracket) {
        bool is_class = *member == '%', is_range = !is_class && member + 2 < bracket && member[1] == '-';
        int last = member[is_range ? 2 : 0];
        if (is_class ? is_in_class(byte, member[1]) : *member <= byte && byte <= last) return !is_negated;
        member += is_class ? 2 : is_range ? 3 : 1;
    }
    return is_negated;
}

/// The end of the item that matches one byte: a character, a class or a set.
static const char *item_end(script_matcher *m, const char *item) {
    const char *end = item + 1;
    if (*item == '%') {
        if (end == m->pattern_end) luaL_error(m->L, "malformed pattern (ends with '%%')");
        return end + 1;
    }
    if (*item != '[') return end;
    if (end < m->pattern_end && *end == '^') end++;
    // The first member may be a bracket.
    for (const char *first = end; end < m->pattern_end; end++) {
        if (*end == ']' && end > first) {
            work(m, (size_t)(end - item));
            return end + 1;
        }
        if (*end == '%') end++;
    }
    luaL_error(m->L, "malformed pattern (missing ']')");
    return NULL;
}

static const char *open_capture(script_matcher *m, const char *text, const char *pattern) {
    if (m->capture_count == LUA_MAXCAPTURES) luaL_error(m->L, "too many captures");
    bool is_position = pattern < m->pattern_end && *pattern == ')';
    m->captures[m->capture_count].start = text;
    m->captures[m->capture_count++].size = is_position ? script_capture_position : script_capture_open;
    const char *end = match_rest(m, text, pattern + is_position);
    if (!end) m->capture_count--;
    return end;
}

static const char *close_capture(script_matcher *m, const char *text, const char *pattern) {
    int index = m->capture_count - 1;
    while (index >= 0 && m->captures[index].size != script_capture_open) index--;
    if (index < 0) luaL_error(m->L, "invalid pattern capture");
    m->captures[index].size = text - m->captures[index].start;
    const char *end = match_rest(m, text, pattern);
    if (!end) m->captures[index].size = script_capture_open;
    return end;
}

/// Matches `%bxy`; `pair` points at the x.
static const char *match_balanced(script_matcher *m, const char *text, const char *pair) {
    if (m->pattern_end - pair < 2) luaL_error(m->L, "unbalanced pattern");
    if (text == m->text_end || *text != pair[0]) return NULL;
    for (size_t open_count = 1; ++text < m->text_end;) {
        work(m, 1);
        if (*text == pair[1]) {
            if (--open_count == 0) return text + 1;
        } else if (*text == pair[0]) {
            open_count++;
        }
    }
    return NULL;
}

/// Matches the text of an earlier capture again.
static const char *match_capture(script_matcher *m, const char *text, int index) {
    if (index < 0 || index >= m->capture_count || m->captures[index].size == script_capture_open) {
        luaL_error(m->L, "invalid capture index");
    }
    ptrdiff_t size = m->captures[index].size;
    if (size < 0 || size > m->text_end - text) return NULL;
    work(m, (size_t)size >> 4);
    return memcmp(m->captures[index].start, text, (size_t)size) == 0 ? text + size : NULL;
}

/// Matches an item with `*`, `+` or `?`, longest first, and then the rest of the pattern.
static const char *match_longest(script_matcher *m, const char *text, const char *item, const char *suffix) {
    ptrdiff_t count = 0, count_max = m->text_end - text;
    if (*suffix == '?' && count_max > 1) count_max = 1;
    while (count < count_max && accepts(m, item, suffix, text[count])) count++;
    for (; count >= (*suffix == '+'); count--) {
        const char *end = match_rest(m, text + count, suffix + 1);
        if (end) return end;
    }
    return NULL;
}

/// Matches an item with `-`, shortest first, and then the rest of the pattern.
static const char *match_shortest(script_matcher *m, const char *text, const char *item, const char *suffix) {
    for (;; text++) {
        const char *end = match_rest(m, text, suffix + 1);
        if (end || text == m->text_end || !accepts(m, item, suffix, *text)) return end;
    }
}

static const char *match_items(script_matcher *m, const char *text, const char *pattern) {
    while (text && pattern < m->pattern_end) {
        work(m, 1);
        bool is_last = pattern + 1 == m->pattern_end;
        int escaped = *pattern == '%' && !is_last ? (uint8_t)pattern[1] : 0;
        if (*pattern == '(') return open_capture(m, text, pattern + 1);
        if (*pattern == ')') return close_capture(m, text, pattern + 1);
        if (*pattern == '$' && is_last) return text == m->text_end ? text : NULL;
        if (escaped == 'b') {
            text = match_balanced(m, text, pattern + 2);
            pattern += 4;
        } else if (escaped == 'f') {
            const char *set = pattern + 2;
            if (set == m->pattern_end || *set != '[') luaL_error(m->L, "missing '[' after '%%f' in pattern");
            pattern = item_end(m, set);
            if (accepts(m, set, pattern, text == m->text ? 0 : text[-1])) return NULL;
            if (!accepts(m, set, pattern, text == m->text_end ? 0 : *text)) return NULL;
        } else if (isdigit(escaped)) {
            text = match_capture(m, text, escaped - '1');
            pattern += 2;
        } else {
            const char *end = item_end(m, pattern);
            char suffix = end < m->pattern_end ? *end : 0;
            if (suffix == '*' || suffix == '+' || suffix == '?') return match_longest(m, text, pattern, end);
            if (suffix == '-') return match_shortest(m, text, pattern, end);
            text = text < m->text_end && accepts(m, pattern, end, *text) ? text + 1 : NULL;
            pattern = end;
        }
    }
    return text;
}

static const char *match_rest(script_matcher *m, const char *text, const char *pattern) {
    if (++m->depth > depth_max) luaL_error(m->L, "pattern too complex");
    work(m, 1);
    const char *end = match_items(m, text, pattern);
    m->depth--;
    return end;
}

const char *script_match(script_matcher *matcher, const char *start) {
    matcher->capture_count = 0;
    return match_rest(matcher, start, matcher->pattern);
}
