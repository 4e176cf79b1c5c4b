/// Holds copies of the requests that a trial has run, in a few large allocations.
///
/// SAFETY: a copy stays at its address until the arena is emptied or destroyed.
struct RequestArena: ~Copyable {
    private static let chunkBytes = 8 << 10

    private var chunks: [UnsafeMutableRawBufferPointer] = []
    /// The unused end of the newest shared chunk.
    private var free = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    private(set) var byteCount = 0

    deinit { for chunk in chunks { chunk.deallocate() } }

    mutating func keep(_ request: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        let copy = reserve(request.count)
        copy.copyMemory(from: request)
        return UnsafeRawBufferPointer(copy)
    }

    /// Returns uninitialized memory for a request.
    mutating func reserve(_ count: Int) -> UnsafeMutableRawBufferPointer {
        byteCount += count
        guard count <= Self.chunkBytes / 4 else { return allocate(count) }
        if free.count < count { free = allocate(Self.chunkBytes) }
        defer { free = UnsafeMutableRawBufferPointer(rebasing: free[count...]) }
        return UnsafeMutableRawBufferPointer(rebasing: free[..<count])
    }

    private mutating func allocate(_ count: Int) -> UnsafeMutableRawBufferPointer {
        let chunk = UnsafeMutableRawBufferPointer.allocate(byteCount: count, alignment: 1)
        chunks.append(chunk)
        return chunk
    }
}
