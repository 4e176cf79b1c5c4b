#include "CMalloc.h"

#include <malloc.h>

void kv_malloc_map_from(int bytes) {
    mallopt(M_MMAP_THRESHOLD, bytes);
    // The allocator keeps this ratio itself, until one of the two is set.
    mallopt(M_TRIM_THRESHOLD, 2 * bytes);
}
