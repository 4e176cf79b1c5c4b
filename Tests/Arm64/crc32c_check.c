// Compares the processor's checksum with the table's. scripts/check-arm64 runs this, because Swift's tests need Swift.
#include "CCRC32C.h"

#include <stdio.h>
#include <stdlib.h>

static int fail(const char *reason, size_t length) {
    fprintf(stderr, "CRC32C: %s, for %zu bytes\n", reason, length);
    return 1;
}

int main(void) {
    if (!kv_crc32c_uses_hardware()) return fail("the processor's instruction is not used", 0);
    // The check value of CRC-32C.
    if (kv_crc32c(0, "123456789", 9) != 0xe3069283) return fail("the check value is wrong", 9);

    // Long enough for two rounds of the long stretches, with every remainder and alignment.
    static uint8_t bytes[7000];
    for (size_t index = 0; index < sizeof bytes; index++) bytes[index] = (uint8_t)rand();
    for (size_t length = 0; length + 8 <= sizeof bytes; length++) {
        const uint8_t *start = bytes + length / 8 % 8;
        uint32_t earlier = (uint32_t)rand();
        if (kv_crc32c(earlier, start, length) != kv_crc32c_by_table(earlier, start, length)) {
            return fail("the instruction and the table disagree", length);
        }
    }
    puts("CRC32C uses the processor's instruction, and agrees with the table");
    return 0;
}
