package import NIOCore

/// Prepares event loops to serve sockets.
package enum SocketLoops {
    /// Returns how many of the loops use io_uring.
    ///
    /// Call this before the loops listen or dial. A loop that was not prepared uses io_uring if the kernel allows it.
    package static func prepare(_ group: any EventLoopGroup, usesIOURing: Bool) async throws -> Int {
        let sets = group.makeIterator().map { SocketSet.of($0) { usesIOURing ? RingHandle() : nil } }
        return try await EventLoopFuture.whenAllSucceed(sets, on: group.any()).get().count(where: \.hasRing)
    }
}
