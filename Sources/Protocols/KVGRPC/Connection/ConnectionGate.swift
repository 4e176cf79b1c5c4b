import KVTelemetry
import NIOCore
import Synchronization

/// Limits the number of open connections, and spreads them evenly over the event loops.
///
/// The loops share one socket, and take turns accepting from it. Connections over the limit wait in the listen queue.
/// Thread-safe.
final class ConnectionGate: Sendable {
    /// Connections that could not be accepted.
    let failures: Counter
    /// Connections that did not speak HTTP/2.
    let foreign: Counter
    private let connectionsMax: Atomic<Int>
    private let open: Gauge
    private let total: Counter
    private let count = Atomic(0)
    private let turn = Atomic(0)
    private let doors: [Door]

    init(_ settings: GRPCSettings, on loops: [any EventLoop], _ registry: MetricRegistry, name: String = "grpc") {
        connectionsMax = Atomic(settings.connectionsMax)
        open = registry.gauge(.connections, name)
        total = registry.counter(.connectionsTotal, name)
        failures = registry.counter(.rejectedTotal, name, "accept")
        foreign = registry.counter(.rejectedTotal, name, "protocol_error")
        doors = loops.indices.map { Door(number: $0, on: loops[$0]) }
    }

    /// Adds a loop's accepting handler to its listening channel; call this on that loop.
    func install(_ door: Int, on channel: any Channel) throws {
        doors[door].gate = self
        try channel.pipeline.syncOperations.addHandler(doors[door], position: .first)
    }

    /// Changes the connection limit without closing open connections.
    func limit(to connections: Int) {
        connectionsMax.store(connections, ordering: .relaxed)
        // A higher limit may admit connections from the listen queue.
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

/// Accepts connections for one event loop when the gate allows it.
///
/// SENDABLE: all mutable state is used only on that loop.
private final class Door: ChannelDuplexHandler, @unchecked Sendable {
    typealias InboundIn = any Channel
    typealias InboundOut = any Channel
    typealias OutboundIn = Never
    typealias OutboundOut = Never

    let loop: any EventLoop
    private let number: Int
    /// Set while the channel listens.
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
