import NIOCore

/// The listening channel and the connections of one event loop; it checks their deadlines once a second.
///
/// SENDABLE: used only on that loop, except for `loop` and `tasks`, which are constant.
final class LoopConnections: @unchecked Sendable {
    let loop: any EventLoop
    /// The calls that need a task; the sequence ends once the loop has stopped listening and has no connection.
    let tasks: AsyncStream<TaskCall>
    private let taskQueue: AsyncStream<TaskCall>.Continuation
    private var connections: [ObjectIdentifier: CallTable] = [:]
    private var listening: (any Channel)?
    private var timer: RepeatedTask?
    private var isStopping = false

    init(on loop: any EventLoop) {
        self.loop = loop
        (tasks, taskQueue) = AsyncStream.makeStream()
    }

    func start(listeningOn channel: any Channel) {
        listening = channel
        timer = loop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { [self] _ in
            let now = NIODeadline.now()
            for connection in Array(connections.values) { connection.look(now) }
        }
        channel.closeFuture.whenComplete { [self] _ in
            listening = nil
            finishIfEmpty()
        }
        if isStopping { channel.close(promise: nil) }
    }

    /// Adds an accepted connection.
    /// - Throws: if the listener is stopping.
    func add(_ connection: CallTable) throws {
        guard !isStopping else { throw ChannelError.ioOnClosedChannel }
        let id = ObjectIdentifier(connection)
        connections[id] = connection
        connection.channel.closeFuture.whenComplete { [self] _ in
            connections[id] = nil
            finishIfEmpty()
        }
    }

    /// Starts a task for the call; the limits on connections and their calls bound the queue.
    func run(_ call: TaskCall) { taskQueue.yield(call) }

    /// Stops accepting, and ends each connection when its calls have finished, or else immediately.
    func stop(isGraceful: Bool) {
        isStopping = true
        listening?.close(promise: nil)
        for connection in Array(connections.values) {
            if isGraceful { connection.stop() } else { connection.channel.close(promise: nil) }
        }
    }

    private func finishIfEmpty() {
        guard listening == nil, connections.isEmpty, let timer = timer.take() else { return }
        timer.cancel()
        taskQueue.finish()
    }
}
