import KVListening
import Logging
package import NIOCore
import NIOPosix

/// A connection as its listener sees it; use it only on the channel's event loop.
package protocol TimedConnection: AnyObject {
    var channel: any Channel { get }
    /// Checks the deadlines; the listener calls this about once a second.
    func look(_ now: NIODeadline)
    /// Lets the open calls finish, and then closes the connection.
    func stop()
}

/// The listening channel and the connections of one event loop; it checks their deadlines once a second.
///
/// SENDABLE: used only on that loop, except for `loop` and `tasks`, which are constant.
final class LoopConnections: @unchecked Sendable {
    typealias Job = @Sendable () async -> Void

    let loop: any EventLoop
    /// The jobs that need a task; the sequence ends once the loop has stopped listening and has no connection.
    let tasks: AsyncStream<Job>
    private let taskQueue: AsyncStream<Job>.Continuation
    private var connections: [ObjectIdentifier: any TimedConnection] = [:]
    private var listening: (any Channel)?
    private var timer: RepeatedTask?
    private var isStopping = false

    init(on loop: any EventLoop) {
        self.loop = loop
        (tasks, taskQueue) = AsyncStream.makeStream()
    }

    /// Accepts connections from a listening socket until the listener has stopped; any task may call this.
    func serve(
        _ descriptor: CInt,
        door: Int,
        of gate: ConnectionGate,
        _ logger: Logger,
        adopt: @escaping @Sendable (any Channel) throws -> Void
    ) async throws {
        let channel = try await ServerBootstrap(group: loop)
            // Accept one connection at a time, so that another event loop can take the next one.
            .serverChannelOption(.maxMessagesPerRead, value: 1)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try gate.install(door, on: channel) }
                    .flatMap { AcceptPause.add(to: channel, logger, gate.failures) }
            }
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(FairInput())
                    try adopt(channel)
                }
            }
            .withBoundSocket(descriptor)
            .get()
        SharedSocket.restoreBacklog(descriptor)
        loop.execute { [self] in start(listeningOn: channel) }
        await withTaskCancellationHandler {
            await withDiscardingTaskGroup { group in
                for await job in tasks { group.addTask(operation: job) }
            }
        } onCancel: {
            loop.execute { [self] in stop(isGraceful: false) }
        }
        try await channel.closeFuture.get()
    }

    private func start(listeningOn channel: any Channel) {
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
    func add(_ connection: any TimedConnection) throws {
        loop.assertInEventLoop()
        guard !isStopping else { throw ChannelError.ioOnClosedChannel }
        let id = ObjectIdentifier(connection)
        connections[id] = connection
        connection.channel.closeFuture.whenComplete { [self] _ in
            connections[id] = nil
            finishIfEmpty()
        }
    }

    /// Starts a task for a call's job; the limits on connections and their calls bound the queue.
    func run(_ job: @escaping Job) { taskQueue.yield(job) }

    /// Stops accepting, and closes each connection: after its calls have finished if `isGraceful`, or else immediately.
    func stop(isGraceful: Bool) {
        loop.assertInEventLoop()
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
