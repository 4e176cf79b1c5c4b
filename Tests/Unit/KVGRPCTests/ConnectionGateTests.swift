import KVListening
import KVTelemetry
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import KVGRPC

@Suite(.timeLimit(.minutes(5))) struct ConnectionGateTests {
    /// Listens with three acceptors, and counts the connections of each.
    private func withDoors(
        connectionsMax: Int,
        _ body: (_ gate: ConnectionGate, _ port: Int, _ accepted: @escaping @Sendable () -> [Int]) async throws -> Void
    ) async throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 3)
        let loops = Array(group.makeIterator())
        var settings = GRPCSettings()
        settings.connectionsMax = connectionsMax
        let gate = ConnectionGate(settings, on: loops, MetricRegistry())
        let socket = try await SharedSocket(listeningOn: "127.0.0.1", 0, for: loops.count, by: loops[0])
        let counts = Counts()
        var channels: [any Channel] = []
        for (door, loop) in loops.enumerated() {
            let bootstrap = ServerBootstrap(group: loop)
                .serverChannelOption(.maxMessagesPerRead, value: 1)
                .serverChannelInitializer { channel in
                    channel.eventLoop.makeCompletedFuture { try gate.install(door, on: channel) }
                }
                .childChannelInitializer { channel in
                    counts.add(door)
                    return channel.eventLoop.makeSucceededVoidFuture()
                }
            channels.append(try await bootstrap.withBoundSocket(socket.descriptors[door]).get())
        }
        try await body(gate, socket.address.port ?? 0) { counts.all }
        for channel in channels { try await channel.close() }
        try await group.shutdownGracefully()
    }

    private func connect(_ port: Int) async throws -> any Channel {
        try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton).connect(host: "127.0.0.1", port: port)
            .get()
    }

    @Test func `loops take connections in turn`() async throws {
        try await withDoors(connectionsMax: 100) { _, port, accepted in
            var clients: [any Channel] = []
            for _ in 0..<30 { clients.append(try await connect(port)) }
            while accepted().reduce(0, +) < 30 { await Task.yield() }
            #expect(accepted() == [10, 10, 10])
            for client in clients { try await client.close() }
        }
    }

    @Test func `who is over the bound comes in when another leaves, or the bound rises`() async throws {
        try await withDoors(connectionsMax: 2) { gate, port, accepted in
            var clients: [any Channel] = []
            for _ in 0..<5 { clients.append(try await connect(port)) }
            while accepted().reduce(0, +) < 2 { await Task.yield() }
            try await Task.sleep(for: .milliseconds(100))
            #expect(accepted() == [1, 1, 0])
            try await clients.removeFirst().close()
            while accepted().reduce(0, +) < 3 { await Task.yield() }
            gate.limit(to: 10)
            while accepted().reduce(0, +) < 5 { await Task.yield() }
            #expect(accepted() == [2, 2, 1])
            for client in clients { try await client.close() }
        }
    }
}

/// The number of connections for each acceptor.
private final class Counts: Sendable {
    private let counts = Mutex([0, 0, 0])

    var all: [Int] { counts.withLock { $0 } }

    func add(_ door: Int) { counts.withLock { $0[door] += 1 } }
}
