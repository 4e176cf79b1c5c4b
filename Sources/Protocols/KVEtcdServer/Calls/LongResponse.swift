import KVEtcd

/// Sends a long message in pieces, and fetches each piece only after the client has read the previous one.
///
/// SENDABLE: used only on the call's event loop.
final class LongResponse: @unchecked Sendable {
    private let message: EtcdLongMessage
    private let line: any CallLine
    private var hasBegun = false
    private var isFetching = false

    init(_ message: EtcdLongMessage, on line: any CallLine) { (self.message, self.line) = (message, line) }

    func advance(_ call: EtcdCall) {
        guard !isFetching, !call.hasEnded, line.unreadBytes == 0 else { return }
        isFetching = true
        message.fetch(
            call.resuming { [self] step in
                if case .piece(let reply, let bytesLeft) = try step.get() {
                    let head = exchange(&hasBegun, with: true) ? nil : call.server.member.header(of: reply)
                    line.send(head: head, part: reply.message, bytesLeft: bytesLeft)
                    if bytesLeft == 0 { return call.finish(nil) }
                }
                isFetching = false
                advance(call)
            }
        )
    }
}
