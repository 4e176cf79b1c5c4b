import KVFakeService
import KVListening
import KVTelemetry
import Logging
import NIOPosix
import Synchronization
import Testing

@testable import KVGRPC

@Suite(.timeLimit(.minutes(5))) struct ListenerTests {
    /// Starts a listener, stops it `delay` after its port is known, and returns the port.
    private func listen(stoppingAfter delay: Duration?) async throws -> Int {
        let stop = Mutex<(@Sendable () -> Void)?>(nil)
        let port = Mutex(0)
        let listener = GRPCListener(
            service: FakeService(),
            metrics: MetricRegistry(),
            on: (0..<3).map { _ in MultiThreadedEventLoopGroup.singleton.next() },
            host: "127.0.0.1",
            port: 0,
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
            onListening: { address in
                port.withLock { $0 = address.port ?? 0 }
                stop.withLock { $0 }?()
            }
        )
        stop.withLock { stop in
            stop = {
                guard let delay else { return listener.stop() }
                Task {
                    try await Task.sleep(for: delay)
                    listener.stop()
                }
            }
        }
        try await listener.run()
        return port.withLock { $0 }
    }

    @Test func `a listener that is stopped at any moment ends without an error and gives its port back`() async throws {
        for moment in 0..<60 {
            // Stop before, while and after the loops start accepting.
            let delay = moment == 0 ? nil : Duration.microseconds(moment * 25)
            let port = try await listen(stoppingAfter: delay)
            // Binding the port fails if any loop has leaked its descriptor.
            let loop = MultiThreadedEventLoopGroup.singleton.next()
            try await SharedSocket(listeningOn: "127.0.0.1", port, for: 1, by: loop).close()
        }
    }
}
