package import Dispatch
package import NIOCore

/// The event loops that serve a node's Redis clients.
///
/// The home loop runs consensus for all groups, so it is the first to saturate. From four loops on, it gets no clients.
/// With fewer, the clients would lose too large a share of their threads.
package final class ClientLoops: EventLoopGroup {
    private static let sparingLoopsMin = 4

    private let loops: [any EventLoop]

    /// Borrows the loops of `group`, which still has to shut them down.
    package init(of group: any EventLoopGroup, home: any EventLoop) {
        let all = Array(group.makeIterator())
        loops = all.count < Self.sparingLoopsMin ? all : all.filter { $0 !== home }
    }

    package func makeIterator() -> EventLoopIterator { EventLoopIterator(loops) }

    package func next() -> any EventLoop { loops[Int.random(in: loops.indices)] }

    package func shutdownGracefully(queue: DispatchQueue, _ callback: @escaping @Sendable ((any Error)?) -> Void) {
        queue.async { callback(EventLoopError.unsupportedOperation) }
    }
}
