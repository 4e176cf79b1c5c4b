#include "CMemory.h"

#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/uio.h>
#include <unistd.h>

unsigned long kv_heap_bytes(void) {
    struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
}

void kv_memory_trim(void) { malloc_trim(0); }

static size_t round_up(size_t value, size_t step) { return (value + step - 1) & ~(step - 1); }

void *kv_map(size_t length, size_t alignment) {
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    size_t kept = round_up(length, page);
    size_t spare = alignment > page ? alignment : 0;
    char *mapped = mmap(NULL, kept + spare, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (mapped == MAP_FAILED) {
        perror("cannot map memory for a memtable");
        abort();
    }
    size_t before = round_up((size_t)mapped, alignment) - (size_t)mapped;
    if (before > 0) munmap(mapped, before);
    if (spare > before) munmap(mapped + before + kept, spare - before);
    return mapped + before;
}

void kv_unmap(void *address, size_t length) { munmap(address, length); }

long kv_read_without_waiting(int descriptor, void *buffer, size_t length, int64_t offset) {
    struct iovec part = {buffer, length};
    return preadv2(descriptor, &part, 1, offset, RWF_NOWAIT);
}
