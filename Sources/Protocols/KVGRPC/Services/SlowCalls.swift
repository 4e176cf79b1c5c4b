import KVAccess
import KVRequests
import NIOCore

/// Adds a call's slow requests to the node's slow log.
struct SlowCalls: Sendable {
    let session: ClientSession
    /// The threshold for a slow request; 0 turns the slow log off.
    let slowNanoseconds: UInt64

    func note(_ command: @autoclosure () -> String, since started: NIODeadline) {
        note(command(), key: nil, nanoseconds: UInt64(max(0, (NIODeadline.now() - started).nanoseconds)))
    }

    func note(_ command: @autoclosure () -> String, key: KeyStart?, nanoseconds: UInt64) {
        guard slowNanoseconds > 0, nanoseconds >= slowNanoseconds else { return }
        session.noteSlow(.grpc, command(), key: key, nanoseconds: nanoseconds)
    }
}
