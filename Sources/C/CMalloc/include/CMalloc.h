#ifndef KV_CMALLOC_H
#define KV_CMALLOC_H

// The settings of the allocator: the C library's module for Swift lacks them.

/// Makes the allocator map each block of at least `bytes` by itself, and so return it to the system as soon as it is freed.
void kv_malloc_map_from(int bytes);

#endif
