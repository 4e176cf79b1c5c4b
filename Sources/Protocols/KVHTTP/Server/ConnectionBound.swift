import NIOCore
import Synchronization

/// Limits a listener's connections, as `ConnectionPlaces` decides; thread-safe.
final class ConnectionBound: Sendable {
    private let places: Mutex<ConnectionPlaces<SpareConnection>>

    init(limit: Int) { places = Mutex(ConnectionPlaces(limit: limit)) }

    /// Changes the limit without closing open connections.
    func limit(to count: Int) { change { $0.limit = count } }

    /// Counts a new connection whose pipeline is complete; call this on its event loop.
    func add(_ channel: any Channel, _ metrics: HTTPMetrics) throws {
        let connection = SpareConnection(on: channel.eventLoop, self, metrics)
        let (isAdmitted, dropped) = places.withLock { $0.open(connection) }
        channel.closeFuture.whenComplete { [self] _ in change { $0.close(connection) } }
        dropped?.drop()
        if !isAdmitted { try connection.install(on: channel) }
    }

    func noteOperator(_ connection: SpareConnection) { change { $0.noteOperator(connection) } }

    private func change(_ body: @Sendable (inout ConnectionPlaces<SpareConnection>) -> Void) {
        let admitted = places.withLock { places in
            body(&places)
            return places.admitWaiting()
        }
        for connection in admitted { connection.admit() }
    }
}
