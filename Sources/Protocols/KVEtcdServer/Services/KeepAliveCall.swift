import DequeModule
import KVEtcd

/// Renews leases concurrently, and answers in the order of the requests.
///
/// SENDABLE: used only on the call's event loop.
final class KeepAliveCall: LastingCall, @unchecked Sendable {
    static let runningMax = 256
    private static let unreadBytesMax = 16 << 10
    /// The charge for each unanswered request.
    private static let requestBytes = 128

    private let call: EtcdCall
    private var waiting: Deque<Int64> = []
    /// The answers that wait for an earlier one, by the number of their request.
    private var early: [Int: EtcdReply] = [:]
    private var startedCount = 0
    private var answeredCount = 0
    private var isInputOver = false
    private var isAdvancing = false

    init(_ call: EtcdCall) { self.call = call }

    func receive(_ message: UnsafeRawBufferPointer) throws {
        try call.charge(Self.requestBytes)
        waiting.append(try RequestDecoding.numbers(message).first)
        advance()
    }

    func inputEnded() {
        isInputOver = true
        advance()
    }

    func outputDrained() { advance() }

    func mayStopNow() -> Bool { !isInputOver }

    func callEnded() { waiting = [] }

    private func advance() {
        // A renewal may complete before `run` returns, and would then re-enter this method.
        guard !exchange(&isAdvancing, with: true) else { return }
        defer { isAdvancing = false }
        while true {
            if let reply = early.removeValue(forKey: answeredCount) {
                answeredCount += 1
                call.release(Self.requestBytes)
                call.send(reply)
            } else if hasRoom, let lease = waiting.popFirst() {
                renew(lease)
            } else {
                break
            }
        }
        if isInputOver, waiting.isEmpty, answeredCount == startedCount { call.finish(nil) }
    }

    private var hasRoom: Bool {
        startedCount - answeredCount < Self.runningMax && call.unreadBytes < Self.unreadBytesMax
    }

    private func renew(_ lease: Int64) {
        let number = startedCount
        startedCount += 1
        call.attempt {
            try call.run(.renew(lease: lease)) { [self] reply in
                early[number] = reply
                advance()
            }
        }
    }
}
