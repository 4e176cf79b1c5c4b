import KVTelemetry
import NIOCore
import Synchronization

/// Implements `maxmemory-clients`, a limit on the incomplete commands and unread replies of a node's Redis clients.
///
/// Above the limit, the clients that use the most memory are disconnected. The listeners' own limits apply as well.
final class ClientMemoryLimit: Sendable {
    static let setting = "maxmemory-clients"

    enum Value: Sendable {
        /// A limit in bytes; 0 means no limit.
        case bytes(UInt64)
        /// A share of `maxmemory`.
        case percent(UInt64)

        init(_ text: String) throws(RESPError) {
            let failure = "ERR CONFIG SET failed (possibly related to argument '\(ClientMemoryLimit.setting)') - "
            if let bytes = DataLimit.bytes(in: text) {
                self = .bytes(bytes)
            } else if text.hasSuffix("%"), let percent = UInt64(text.dropLast()) {
                guard percent <= 100 else { throw .own(failure + "percentage argument must be less or equal to 100") }
                self = .percent(percent)
            } else {
                throw .own(failure + "argument must be a memory or percent value, such as 100mb, or 0 for no limit")
            }
        }

        var isZero: Bool {
            switch self {
            case .bytes(let number), .percent(let number): number == 0
            }
        }

        func bytes(dataBytesMax: UInt64) -> UInt64 {
            switch self {
            case .bytes(let bytes): bytes
            case .percent(let percent): dataBytesMax / 100 * percent
            }
        }

        var text: String {
            switch self {
            case .bytes(let bytes): String(bytes)
            case .percent(let percent): "\(percent)%"
            }
        }
    }

    private struct State {
        var value = Value.bytes(0)
        /// The clients that hold any memory; bounded by the number of connections.
        var holders: [ObjectIdentifier: (session: RedisSession, bytes: Int)] = [:]
        var byteCount = 0

        mutating func forget(_ id: ObjectIdentifier) { byteCount -= holders.removeValue(forKey: id)?.bytes ?? 0 }
    }

    /// The minimum limit.
    ///
    /// As in Redis, a lower setting is rounded up to this value, so that a mistake cannot lock out all clients.
    private static let bytesMin: UInt64 = 128 << 10

    /// Whether a limit is set; written only while `state` is locked.
    private let isSet = Atomic(false)
    private let state = Mutex(State())

    var isOn: Bool { isSet.load(ordering: .relaxed) }
    var text: String { state.withLock { $0.value.text } }

    func isHalfUsed(dataBytesMax: UInt64) -> Bool {
        isOn && state.withLock { $0.byteCount > $0.value.bytes(dataBytesMax: dataBytesMax) / 2 }
    }

    /// Changes the limit.
    ///
    /// A client is not checked against the new limit until its memory use changes.
    func set(_ value: Value) {
        state.withLock { state in
            if value.isZero { state = State() }
            state.value = value
            isSet.store(!value.isZero, ordering: .relaxed)
        }
    }

    /// Records a client's memory, and returns the clients that must be disconnected.
    func charge(_ session: RedisSession, _ bytes: Int, dataBytesMax: UInt64) -> [RedisSession] {
        state.withLock { state in
            state.forget(ObjectIdentifier(session))
            let limit = state.value.bytes(dataBytesMax: dataBytesMax)
            guard bytes > 0, limit > 0 else { return [] }
            state.holders[ObjectIdentifier(session)] = (session, bytes)
            state.byteCount += bytes
            var evicted: [RedisSession] = []
            while state.byteCount > max(limit, Self.bytesMin),
                let largest = state.holders.max(by: { $0.value.bytes < $1.value.bytes })
            {
                evicted.append(largest.value.session)
                state.forget(largest.key)
            }
            return evicted
        }
    }
}
