import NIOPosix

/// Lets an event loop pass the output of many connections to the kernel together.
///
/// SENDABLE: each loop has its own instance, which only that loop touches.
package final class SendBatch: @unchecked Sendable {
    private static let ofThread = ThreadSpecificVariable<SendBatch>()

    /// The current loop's instance; nil if the loop sends everything immediately.
    package static var current: SendBatch? {
        get { ofThread.currentValue }
        set { ofThread.currentValue = newValue }
    }

    private let connectionsMin: Int
    private let collect: (() -> Void) -> Void

    /// `collect` must run its argument, and then send what that has written.
    package init(connectionsMin: Int, collect: @escaping (() -> Void) -> Void) {
        (self.connectionsMin, self.collect) = (connectionsMin, collect)
    }

    /// Runs `body`, which writes to about this many connections; their output may wait until `body` has returned.
    package static func run(connections: Int, _ body: () -> Void) {
        guard connections > 1, let current, connections >= current.connectionsMin else { return body() }
        current.collect(body)
    }
}
