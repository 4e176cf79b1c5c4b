import KVStorage

extension Node {
    /// The bytes in the block cache.
    ///
    /// Any thread.
    package var blockCacheBytes: Int { storage.shared.blockCache.bytes }

    /// Changes the capacity of the block cache, and returns unused memory to the system if `isShort`.
    ///
    /// It can take milliseconds, so call it on a worker.
    package func resizeBlockCache(to bytesMax: Int, isShort: Bool) {
        storage.shared.resizeBlockCache(to: bytesMax)
        if isShort { storage.shared.releaseIdleMemory() }
    }
}
