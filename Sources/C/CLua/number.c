// Writes numbers as Redis 7.4 does. `ScoreText` follows the same rules for scores.
#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "internal.h"

/// A positive number: its significant digits, and the power of ten of the first one.
typedef struct {
    char digits[script_number_bytes_max];
    int count, exponent;
} decimal;

static decimal shortest_decimal(double number) {
    // Up to 15 digits survive in a normal double, so a shorter form shows as zeros at the end.
    decimal d = {.count = isnormal(number) ? DBL_DIG : 1};
    for (;; d.count++) {
        snprintf(d.digits, sizeof d.digits, "%#.*e", d.count - 1, number);
        if (d.count == DBL_DIG + 2 || strtod(d.digits, NULL) == number) break;
    }
    d.exponent = atoi(strchr(d.digits, 'e') + 1);
    memmove(d.digits + 1, d.digits + 2, (size_t)d.count - 1);
    while (d.digits[d.count - 1] == '0') d.count--;
    d.digits[d.count] = 0;
    return d;
}

static int lay_out(char *text, size_t size, const char *sign, decimal d) {
    static const char zeros[] = "0000000";
    int scale = d.exponent + 1 - d.count, whole = d.exponent + 1;
    if (scale > 7 || (scale <= -7 && abs(d.exponent) >= 4)) {
        return snprintf(text, size, "%s%c%s%se%+d", sign, *d.digits, d.count > 1 ? "." : "", d.digits + 1, d.exponent);
    }
    if (scale >= 0) return snprintf(text, size, "%s%s%.*s", sign, d.digits, scale, zeros);
    if (whole <= 0) return snprintf(text, size, "%s0.%.*s%s", sign, -whole, zeros, d.digits);
    return snprintf(text, size, "%s%.*s.%s", sign, whole, d.digits, d.digits + whole);
}

bool script_is_whole(double number) { return fabs(number) <= 0x1p62 && number == trunc(number); }

size_t script_format_number(char text[script_number_bytes_max], double number) {
    size_t size = script_number_bytes_max;
    if (!isfinite(number) || script_is_whole(number)) return (size_t)snprintf(text, size, "%.0f", number);
    return (size_t)lay_out(text, size, number < 0 ? "-" : "", shortest_decimal(fabs(number)));
}
