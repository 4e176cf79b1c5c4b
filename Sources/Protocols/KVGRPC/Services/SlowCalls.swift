import KVAccess
import KVListening
import KVRequests
import NIOCore

/// Adds a call's slow requests to the node's slow log.
struct SlowCalls: Sendable {
    let session: ClientSession
    let limits: ListenerLimits

    func note(_ command: @autoclosure () -> String, since started: NIODeadline) {
        note(command(), key: nil, nanoseconds: UInt64(max(0, (NIODeadline.now() - started).nanoseconds)))
    }

    func note(_ command: @autoclosure () -> String, key: KeyStart?, nanoseconds: UInt64) {
        let slowNanoseconds = limits.slowNanoseconds
        guard slowNanoseconds > 0, nanoseconds >= slowNanoseconds else { return }
        session.noteSlow(.grpc, command(), key: key, nanoseconds: nanoseconds)
    }
}
