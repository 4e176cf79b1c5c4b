import KVAccess
import KVBase
import KVListening
import KVRequests
import NIOCore

/// Reads the pages for COUNTKEYSINSLOT and GETKEYSINSLOT.
///
/// SENDABLE: each page's completion requests the next page, so only one thread uses the object at a time.
final class SlotCollector: @unchecked Sendable {
    private let session: RedisSession
    private let sequence: UInt64
    private let slot: Slot
    private let limit: Int?
    private let consistency: Consistency
    private var keys: [[UInt8]] = []
    private var count = 0

    init(session: RedisSession, sequence: UInt64, slot: Slot, limit: Int?) {
        self.session = session
        self.sequence = sequence
        self.slot = slot
        self.limit = limit.map { min($0, session.shared.settings.keysMax) }
        consistency = session.consistency
    }

    func readPage(from start: [UInt8]) {
        let request = ScanRequest(
            start: start,
            limit: 10_000,
            keysOnly: true,
            consistency: consistency,
            slots: SlotSet(slot)
        )
        session.service.scan(request, in: .first) { self.take($0, start: start) }
    }

    private func take(_ result: Result<ScanPage, ServiceError>, start: [UInt8]) {
        switch result {
        case .failure(let error):
            session.replies.fail(sequence, error)
        case .success(let page):
            for row in page.rows where Slot(key: row.key) == slot {
                count += 1
                if keys.count < limit ?? 0 { keys.append(row.key) }
            }
            if page.hasMore, limit.map({ self.keys.count < $0 }) ?? true {
                let next = page.rows.last.map { $0.key + [0] } ?? start
                return session.loop.eventLoop.executeFairly {
                    // Stop if the client has disconnected.
                    guard !self.session.isClosed else { return }
                    self.readPage(from: next)
                }
            }
            let (count, keys, wantsKeys) = (count, keys, limit != nil)
            session.replies.finish(sequence) { output, _ in
                guard wantsKeys else { return output.writeNumber(Int64(count)) }
                output.writeArrayHead(keys.count)
                for key in keys { key.withUnsafeBytes { output.writeBulk($0) } }
            }
        }
    }
}
