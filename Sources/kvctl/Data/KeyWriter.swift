import Dispatch
import KVClient
import KVRedisFormat
import Synchronization

/// Writes keys to the cluster concurrently, on behalf of a single blocking thread.
///
/// Writes are not ordered, so the caller waits for `isIdle` between two writes of the same key.
final class KeyWriter: Sendable {
    enum Write {
        case part(RDBPart)
        case delete([UInt8])
    }

    /// A write that the cluster refused because of its key or value.
    struct Refusal {
        let key: [UInt8]
        let message: String
    }

    private struct State {
        var inFlight = 0
        var bytesInFlight = 0
        var keysWritten = 0
        var keysDeleted = 0
        var refusals: [Refusal] = []
        var failure: ClientError?
    }

    private static let bytesInFlightMax = 8 << 20

    private let client: KVClient
    private let inFlightMax: Int
    private let state = Mutex(State())
    private let progressed = DispatchSemaphore(value: 0)

    init(_ client: KVClient, inFlightMax: Int) {
        self.client = client
        self.inFlightMax = inFlightMax
    }

    var counts: (written: Int, deleted: Int) { state.withLock { ($0.keysWritten, $0.keysDeleted) } }

    /// The first error that was not caused by an individual key or value.
    var failure: ClientError? { state.withLock { $0.failure } }

    var isIdle: Bool { state.withLock { $0.inFlight == 0 } }

    /// The number of concurrent writes allowed once `writes` writes have completed.
    ///
    /// The limit ramps up slowly. In a sudden burst, every write that found no free session would open a new session.
    static func window(atMost limit: Int, after writes: Int) -> Int { min(limit, 1 + writes / 8) }

    /// The node's message if it refused a write because of its key or value.
    static func refusal(in error: ClientError) -> String? {
        guard case .rejected(let code, let message) = error else { return nil }
        return ["ERR", "WRONGTYPE", "EXECABORT"].contains(code) ? message : nil
    }

    var hasRoom: Bool {
        state.withLock {
            $0.inFlight < Self.window(atMost: inFlightMax, after: $0.keysWritten + $0.keysDeleted)
                && $0.bytesInFlight < Self.bytesInFlightMax
        }
    }

    /// Blocks until a write finishes, for at most 100 ms.
    func waitForProgress() { _ = progressed.wait(timeout: .now() + .milliseconds(100)) }

    func takeRefusals() -> [Refusal] { state.withLock { exchange(&$0.refusals, with: []) } }

    func start(_ write: Write) {
        let (key, bytes) =
            switch write {
            case .part(let part): (part.key.name, part.elements.reduce(0) { $0 + $1.byteCount + 64 })
            case .delete(let key): (key, 0)
            }
        state.withLock {
            $0.inFlight += 1
            $0.bytesInFlight += key.count + bytes
        }
        Task {
            let error = await perform(write)
            state.withLock { state in
                state.inFlight -= 1
                state.bytesInFlight -= key.count + bytes
                switch (error, write) {
                case (nil, .part(let part)): state.keysWritten += part.isLast ? 1 : 0
                case (nil, .delete): state.keysDeleted += 1
                case (let error?, _):
                    if let message = Self.refusal(in: error) {
                        state.refusals.append(Refusal(key: key, message: message))
                    } else {
                        state.failure = state.failure ?? error
                    }
                }
            }
            progressed.signal()
        }
    }

    private func perform(_ write: Write) async -> ClientError? {
        do throws(ClientError) {
            switch write {
            case .delete(let key): try await client.delete(key)
            case .part(let part):
                try await client.load(
                    part.key.name,
                    type: KeyType(part.type),
                    elements: part.valueElements,
                    mode: part.isFirst ? .replace : .extend,
                    // Set the expiry with every part. Otherwise, a key that expires between two parts would be
                    // recreated with no expiry.
                    expiry: KeyExpiry(part.key.expiresAt)
                )
            }
            return nil
        } catch {
            return error
        }
    }
}

extension RDBPart {
    var valueElements: [ValueElement] {
        elements.map { ValueElement($0.member, value: $0.value, score: $0.score, expiresAt: $0.expiresAt) }
    }
}

extension KeyType {
    init(_ type: RedisType) {
        switch type {
        case .string: self = .string
        case .hash: self = .hash
        case .list: self = .list
        case .set: self = .set
        case .sortedSet: self = .sortedSet
        case .stream: self = .stream
        }
    }
}
