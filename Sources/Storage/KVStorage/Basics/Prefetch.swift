import CMemory

/// Prefetches up to 1 KiB into the CPU cache; an invalid address is harmless.
package func prefetchMemory(_ address: UnsafeRawPointer, count: Int) {
    for offset in stride(from: 0, to: min(count, 1 << 10), by: 64) { kv_prefetch(address + offset) }
}
