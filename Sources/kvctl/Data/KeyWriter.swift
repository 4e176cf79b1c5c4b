import Dispatch
import KVClient
import Synchronization

/// One step of an import or an undo, which changes a single key.
struct KeyWrite: Sendable {
    enum Outcome: Equatable {
        case written
        /// The key exists, and was left as it is.
        case kept
        case deleted
        /// No key is complete or gone, for example after a part of a value.
        case uncounted
        case leftOut(reason: String, detail: String? = nil)
    }

    let key: [UInt8]
    /// The memory that the write holds until it finishes; 0 if the caller holds the data anyway.
    var byteCount = 0
    let perform: @Sendable (KVClient) async throws -> Outcome
}

/// Writes the keys of an undo, or of an import from Redis or another cluster, concurrently, and counts the outcomes.
///
/// The client retries in sessions, so each write applies once. Writes are not ordered, so the caller lets them finish
/// between two writes of the same key. A blocking thread calls `start`, and a task calls `perform`.
final class KeyWriter: Sendable {
    /// A key that was not copied, or not correctly.
    struct Omission {
        let key: [UInt8]
        let reason: String
        let detail: String?

        func name(as format: KeyFormat) -> String { format.show(stored: key) + (detail.map { " (\($0))" } ?? "") }
    }

    private struct State {
        var inFlight = 0
        var bytesInFlight = 0
        var keysWritten = 0
        var keysDeleted = 0
        var keysKept = 0
        var omissions: [Omission] = []
        var failure: (any Error)?
    }

    private static let bytesInFlightMax = 8 << 20

    let client: KVClient
    private let inFlightMax: Int
    private let startedAt = ContinuousClock.now
    private let state = Mutex(State())
    private let progressed = DispatchSemaphore(value: 0)

    init(_ client: KVClient, inFlightMax: Int) {
        self.client = client
        self.inFlightMax = inFlightMax
    }

    var keysWritten: UInt64 { state.withLock { UInt64($0.keysWritten) } }
    var isIdle: Bool { state.withLock { $0.inFlight == 0 } }

    /// The node's message if it refused a write because of its key or value.
    static func refusal(in error: any Error) -> String? {
        guard case ClientError.rejected(let code, let message) = error else { return nil }
        // A transaction names the state of the cluster only as its cause, and every later write would fail too.
        guard !["because of: OOM", "because of: NOREPLICAS"].contains(where: { message.contains($0) }) else {
            return nil
        }
        return ["ERR", "WRONGTYPE", "EXECABORT"].contains(code) ? message : nil
    }

    /// Whether another write may start.
    ///
    /// The limit ramps up slowly. In a sudden burst, every write that found no free session would open a new session.
    func hasRoom(concurrencyMax: Int = .max) -> Bool {
        state.withLock {
            $0.inFlight < min(inFlightMax, concurrencyMax, 1 + ($0.keysWritten + $0.keysDeleted + $0.keysKept) / 8)
                && $0.bytesInFlight < Self.bytesInFlightMax
        }
    }

    /// Throws the first error that was not caused by an individual key or value.
    func checkFailure() throws {
        if let failure = state.withLock({ $0.failure }) { throw failure }
    }

    func takeOmissions() -> [Omission] { state.withLock { exchange(&$0.omissions, with: []) } }

    func summary(leftOut: LeftOut, incompleteKey: String? = nil) -> KeyImportSummary {
        let (written, deleted) = state.withLock { ($0.keysWritten, $0.keysDeleted) }
        return KeyImportSummary(
            keysWritten: written,
            keysDeleted: deleted,
            seconds: (.now - startedAt) / .seconds(1),
            leftOut: leftOut.entries,
            incompleteKey: incompleteKey
        )
    }

    /// Starts a write; the caller first waits for `hasRoom`.
    func start(_ write: KeyWrite) {
        admit(write)
        Task {
            _ = await run(write)
            progressed.signal()
        }
    }

    /// Blocks until a started write finishes, for at most 100 ms.
    func waitForProgress() { _ = progressed.wait(timeout: .now() + .milliseconds(100)) }

    /// Returns the outcomes in the order of the writes; a failure or a cancellation ends the writes in flight.
    @discardableResult
    func perform(_ writes: [KeyWrite], concurrencyMax: Int = .max) async throws -> [KeyWrite.Outcome] {
        try await withThrowingTaskGroup(of: (Int, KeyWrite.Outcome).self) { group in
            var outcomes = [KeyWrite.Outcome](repeating: .uncounted, count: writes.count)
            for (index, write) in writes.enumerated() {
                while !hasRoom(concurrencyMax: concurrencyMax), let (done, outcome) = try await group.next() {
                    outcomes[done] = outcome
                }
                try checkFailure()
                try Task.checkCancellation()
                admit(write)
                group.addTask { (index, await self.run(write)) }
            }
            for try await (done, outcome) in group {
                try checkFailure()
                outcomes[done] = outcome
            }
            return outcomes
        }
    }

    private func admit(_ write: KeyWrite) {
        state.withLock {
            $0.inFlight += 1
            $0.bytesInFlight += write.byteCount
        }
    }

    private func run(_ write: KeyWrite) async -> KeyWrite.Outcome {
        var outcome = KeyWrite.Outcome.uncounted
        do { outcome = try await write.perform(client) } catch {
            if let message = Self.refusal(in: error) {
                outcome = .leftOut(reason: LeftOut.refused, detail: message)
            } else {
                state.withLock { $0.failure = $0.failure ?? error }
            }
        }
        state.withLock { state in
            state.inFlight -= 1
            state.bytesInFlight -= write.byteCount
            switch outcome {
            case .written: state.keysWritten += 1
            case .deleted: state.keysDeleted += 1
            case .kept: state.keysKept += 1
            case .uncounted: break
            case .leftOut(let reason, let detail):
                state.omissions.append(.init(key: write.key, reason: reason, detail: detail))
            }
        }
        return outcome
    }
}
