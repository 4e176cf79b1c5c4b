import KVTelemetry
import NIOCore
import Synchronization

/// Lets no more connections in than may be open, and each through the next of its doors; those beyond wait in the listen queue.
///
/// A door is where one event loop accepts. They share a socket: each takes a connection when it is its turn, so that all loops have
/// about as many. Any thread.
final class ConnectionGate: Sendable {
    /// Connections that could not be accepted.
    let failures: Counter
    /// Connections that spoke something else than HTTP/2.
    let foreign: Counter
    private let connectionsMax: Atomic<Int>
    private let open: Gauge
    private let total: Counter
    private let count = Atomic(0)
    private let turn = Atomic(0)
    private let doors: [Door]

    /// A gate with a door for each loop.
    init(_ settings: GRPCSettings, on loops: [any EventLoop], _ registry: MetricRegistry) {
        connectionsMax = Atomic(settings.connectionsMax)
        open = registry.gauge(.connections, "grpc")
        total = registry.counter(.connectionsTotal, "grpc")
        failures = registry.counter(.rejectedTotal, "grpc", "accept")
        foreign = registry.counter(.rejectedTotal, "grpc", "protocol_error")
        doors = loops.indices.map { Door(number: $0, on: loops[$0]) }
    }

    /// Puts a loop's door on its listening channel; on that loop.
    func install(_ door: Int, on channel: any Channel) throws {
        doors[door].gate = self
        try channel.pipeline.syncOperations.addHandler(doors[door], position: .first)
    }

    /// Changes how many connections may be open; those that are stay.
    func limit(to connections: Int) {
        connectionsMax.store(connections, ordering: .relaxed)
        // Who waits in the listen queue may come in now.
        openNext()
    }

    fileprivate func isOpen(_ door: Int) -> Bool {
        turn.load(ordering: .relaxed) == door
            && count.load(ordering: .relaxed) < connectionsMax.load(ordering: .relaxed)
    }

    fileprivate func admit(_ channel: any Channel, by door: Int) {
        count.add(1, ordering: .relaxed)
        open.add(1)
        total.add()
        channel.closeFuture.whenComplete { [self] _ in
            count.subtract(1, ordering: .relaxed)
            open.add(-1)
            openNext()
        }
        turn.store((door + 1) % doors.count, ordering: .relaxed)
        openNext()
    }

    private func openNext() {
        let door = doors[turn.load(ordering: .relaxed)]
        door.loop.execute { door.readOn() }
    }
}

/// Where one event loop accepts connections.
///
/// SENDABLE: everything but the loop is touched on that loop only.
private final class Door: ChannelDuplexHandler, @unchecked Sendable {
    typealias InboundIn = any Channel
    typealias InboundOut = any Channel
    typealias OutboundIn = Never
    typealias OutboundOut = Never

    let loop: any EventLoop
    private let number: Int
    /// Set while it listens.
    var gate: ConnectionGate?
    private var context: ChannelHandlerContext?
    private var isHeld = false

    init(number: Int, on loop: any EventLoop) {
        self.number = number
        self.loop = loop
    }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) { (self.context, gate) = (nil, nil) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        gate?.admit(unwrapInboundIn(data), by: number)
        context.fireChannelRead(data)
    }

    func read(context: ChannelHandlerContext) {
        isHeld = gate?.isOpen(number) != true
        if !isHeld { context.read() }
    }

    func readOn() { if isHeld, let context { read(context: context) } }
}
