import NIOCore

/// Opens an accepted socket only after the owners of all sockets that had closed by then have learned of that.
///
/// A client may send commands, close, and connect again. Its two connections can belong to different event loops, so the
/// second could otherwise be served first. Sockets that are accepted during one round through the loops share the next.
///
/// SENDABLE: used only on the first loop.
final class ConnectionOrder: @unchecked Sendable {
    typealias Accepted = (socket: CInt, peer: SocketAddress?)

    private let sets: [SocketSet]
    /// Opens a socket; it is told whether the other side has already finished sending.
    private let open: (Accepted, _ hasEnded: Bool) -> Void
    private var waiting: [Accepted] = []
    private var isInRound = false

    init(_ sets: [SocketSet], open: @escaping (Accepted, _ hasEnded: Bool) -> Void) {
        (self.sets, self.open) = (sets, open)
    }

    func add(_ accepted: Accepted) { waiting.append(accepted) }

    func beginRound() {
        guard !waiting.isEmpty, !exchange(&isInRound, with: true) else { return }
        let sockets = exchange(&waiting, with: [])
        let visits = sets.map { set in set.eventLoop.submit { set.serveEndedStreams() } }
        EventLoopFuture.whenAllComplete(visits, on: sets[0].eventLoop).whenComplete { [self] _ in
            let ended = SocketConditions.haveInputsEnded(of: sockets.map(\.socket))
            for (accepted, hasEnded) in zip(sockets, ended) { open(accepted, hasEnded) }
            isInRound = false
            beginRound()
        }
    }
}
