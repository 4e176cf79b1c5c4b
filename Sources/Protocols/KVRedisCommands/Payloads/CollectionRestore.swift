import KVAccess
import KVBase
import KVRedisFormat
import KVRequests
import KVService
import KVTelemetry
import NIOCore

/// Runs RESTORE for a large collection, with one part in each turn of the event loop. docs/design/payloads.md
///
/// SENDABLE: used only on its session's event loop.
final class CollectionRestore: SessionPart, @unchecked Sendable {
    /// One write, which is repeated through a change of leader or a busy moment.
    private struct Write {
        let batch: RequestBatch
        let isLast: Bool
        let deadline: UInt64
        var pauseMilliseconds: UInt64 = 10
        /// The error of an attempt that may have been applied.
        var doubt: ServiceError?
    }

    private static let patienceMilliseconds: UInt64 = 30_000
    private static let pauseMillisecondsMax: UInt64 = 320
    private static let lost = ServiceError(
        .conflict,
        "the collection was flushed or expired before RESTORE could finish, and nothing was changed; send it again"
    )

    let session: RedisSession
    private let sequence: UInt64
    private let slot: Slot
    private let expiry: Expiry
    private let memory: PayloadMemory
    /// Nil once its last part is decoded.
    private var payload: LongPayload?
    private var staged: StagedCollection
    private var expiring = ExpiringFields()
    private var decodedBytes = 0
    /// Set once a write was sent.
    private var store: (any KeyValueService)?

    /// Takes the reply slot of the current command; later commands wait for its answer.
    init(_ payload: LongPayload, to key: [UInt8], replaces: Bool, expiry: Expiry, for session: RedisSession) {
        (self.payload, self.expiry, self.session, slot) = (payload, expiry, session, Slot(key: key))
        let owner = session.shared.settings.random()
        staged = StagedCollection(for: key, replaces: replaces, session.service.stringPolicy, owner: owner)
        (memory, sequence) = (PayloadMemory(session.shared), session.pipeline.expectCustom())
    }

    func start() {
        // The payload counts as input until this turn ends. If the charge fails, the first part tries again.
        loop.execute { [self] in try? chargeMemory() }
        session.pipeline.runAlone(sequence, on: CommandReach(slots: [slot])) { [self] in
            var batch = staged.begin()
            batch.redirects = shared.settings.isRedirecting
            send(batch, isLast: false)
        }
    }

    private func chargeMemory() throws(ServiceError) {
        try memory.resize(to: (payload?.byteCount ?? 0) + expiring.memoryBytes)
    }

    // MARK: Parts

    private func advance() {
        // As in Redis, a write that has arrived outlives its client, unless the node has closed the connection.
        guard !session.isClosed || session.hasClientLeft else { return removeTemporaryKeys() }
        let now = shared.settings.now()
        let part: DumpPayload
        do { part = try nextPart(now: now) } catch {
            session.writeGuard.noteFailure(of: sequence, error)
            return end(withError: error.text)
        }
        do { try chargeMemory() } catch { return fail(error) }
        if payload == nil, expiring.isEmpty {
            send(staged.finish(with: part, expiry: expiry), isLast: true)
        } else if part.elements.isEmpty {
            loop.execute { self.advance() }
        } else {
            send(staged.add(part, now: now), isLast: false)
        }
    }

    private func nextPart(now: UInt64) throws(RESPError) -> DumpPayload {
        guard let payload else {
            do { return DumpPayload(.hash, try expiring.takePart(now: now)) } catch { throw RESPError(error) }
        }
        let decoded: RDBPart
        do { decoded = try payload.nextPart() } catch {
            guard error == .tooLarge else { throw RESPError(ServiceError(error)) }
            throw .line("ERR an element is over the limit of \(RDBFormat.elementBytesMax) bytes; split that element")
        }
        if decoded.isLast { self.payload = nil }
        var part = DumpPayload(decoded.type, decoded.elements)
        try DumpCommands(session: session).requireLimits(of: part)
        decodedBytes += part.elements.reduce(0) { $0 + $1.byteCount }
        try session.admission.requireRoom(forValueBytes: decodedBytes, in: Database(of: staged.key))
        if part.type.traits.hasFields { part.elements = expiring.holdBack(from: part.elements, now: now) }
        return part
    }

    // MARK: Writes

    private func send(_ batch: RequestBatch, isLast: Bool) {
        send(Write(batch: batch, isLast: isLast, deadline: loop.timer.now() + Self.patienceMilliseconds))
    }

    private func send(_ write: Write) {
        // Each write checks the permission again, because the user may have lost it.
        let permitted = staged.key.withUnsafeBytes { key in
            Result { () throws(ServiceError) in try service.uploadService(for: key) }
        }
        switch permitted {
        case .failure(let error): giveUp(write, error)
        case .success(let store):
            self.store = store
            session.pipeline.gather(write.batch, from: store) { [self] result in
                switch result {
                case .success(let replies): receive(replies[0], to: write)
                case .failure(let error): retry(write, after: error)
                }
            }
        }
    }

    private func receive(_ reply: OwnedReply, to write: Write) {
        if reply.outcome != .done {
            switch StagedCollection.Check(rawValue: reply.integer) {
            case .isNotApplied where write.doubt != nil: break
            case .keyIsFree: return end(withError: DumpCommands.busyKey)
            default: return giveUp(write, Self.lost)
            }
        }
        guard write.isLast else { return advance() }
        removeTemporaryKeys()
        session.replies.answer(sequence) { $0.writeSimple("OK") }
    }

    private func retry(_ write: Write, after error: ServiceError) {
        if write.batch.redirects, let moved = session.replies.moved(error) { return end(withError: moved.respLine) }
        var next = write
        if error.code == .unknownOutcome { next.doubt = error }
        // A full disk needs an operator, so the client should learn of it immediately.
        let mayPass = error.code == .unknownOutcome || (error.isRetryable && error.code != .diskFull)
        guard mayPass, loop.timer.now() < write.deadline else { return giveUp(next, error) }
        next.pauseMilliseconds = min(2 * write.pauseMilliseconds, Self.pauseMillisecondsMax)
        loop.timer.after(write.pauseMilliseconds) { [next] in self.send(next) }
    }

    // MARK: The end

    private func giveUp(_ write: Write, _ error: ServiceError) {
        if write.isLast, let doubt = write.doubt { return fail(doubt) }
        switch error.code {
        case .conflict: fail(Self.lost)
        case .unknownOutcome:
            fail(ServiceError(.timeout, "the collection was not stored in time, and nothing was changed; try again"))
        default: fail(error)
        }
    }

    private func fail(_ error: ServiceError) {
        shared.reject(error)
        session.writeGuard.noteFailure(of: sequence, error)
        if error.code == .permissionDenied, !session.isClosed {
            session.auditor.noteDenial(.key, of: Int(session.replies[sequence].command))
        }
        end(withError: error.respLine)
    }

    private func end(withError line: String) {
        removeTemporaryKeys()
        session.replies.answer(sequence, .failed) { $0.writeError(line) }
    }

    /// If the removal fails, the keys expire instead.
    private func removeTemporaryKeys() {
        let batch = staged.removal
        store?.submit(batch, to: GatheringSink(count: batch.items.count) { _ in })
    }
}
