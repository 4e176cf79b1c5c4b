import FoundationEssentials
import KVListening
import KVRequests
import NIOCore

/// Streams the pages of a scan in messages of a bounded size.
///
/// The next page is read only after the previous one was sent, so a stalled client holds only one page.
struct Listing: Sendable {
    private var scan: ScanRequest
    /// The number of keys that the client still wants, or nil if there is no limit.
    private var left: UInt64?
    private let pageLimit: Int
    private let limits: ListenerLimits
    private let messageBytes: Int

    init(
        _ message: Kv_V1_ScanRequest,
        _ reader: RequestReader,
        _ settings: GRPCSettings
    ) throws(GRPCFailure) {
        limits = settings.live
        pageLimit = settings.scanPageLimit
        messageBytes = settings.scanMessageBytes
        // A scan resumes at the last key plus a zero byte, so a bound may be one byte longer than a key.
        let bytesMax = reader.limits.keyBytesMax + 1
        for (name, bytes) in [("prefix", message.prefix), ("start", message.start), ("end", message.end)] {
            guard bytes.count <= bytesMax || reader.limits.allows(key: bytes.dropLast()) else {
                throw .badRequest("'\(name)' has \(bytes.count) bytes; the limit is \(bytesMax)")
            }
        }
        scan = ScanRequest(
            start: [UInt8](message.start),
            end: message.hasEnd ? [UInt8](message.end) : nil,
            prefix: [UInt8](message.prefix),
            isReversed: message.reverse,
            keysOnly: message.keysOnly,
            consistency: try reader.consistency(message.consistency)
        )
        left = message.limit == 0 ? nil : message.limit
    }

    /// Sends all pages.
    func run(_ task: TaskCall) async throws {
        let call = task.call
        var (scan, left) = (scan, left)
        var position: ChangePosition?
        do throws(ServiceError) {
            position = try await call.session.listingPosition(scan.consistency)
        } catch {
            throw GRPCFailure(error)
        }
        while true {
            scan.limit = left.map { Int(min($0, UInt64(pageLimit))) } ?? pageLimit
            let page: ScanPage
            do throws(ServiceError) {
                // Time each page separately, because the duration of the whole stream depends on how fast the client
                // reads.
                let started = NIODeadline.now()
                defer {
                    SlowCalls(session: call.session, limits: limits).note("Scan", since: started)
                }
                page = try await call.session.scan(scan)
            } catch {
                throw GRPCFailure(error)
            }
            if task.isCancelled { throw call.endedEarly }
            try await send(page.rows, position.take(), task)
            page.charge?.end()
            if let wanted = left {
                left = wanted - min(wanted, UInt64(page.rows.count))
                if left == 0 { return }
            }
            guard page.hasMore, let last = page.rows.last else { return }
            if scan.isReversed { scan.end = last.key } else { scan.start = last.key + [0] }
        }
    }

    private func send(_ rows: [ScanPage.Row], _ position: ChangePosition?, _ task: TaskCall) async throws {
        var message = Kv_V1_ScanResponse()
        message.position = position?.text ?? ""
        var bytes = 0
        for row in rows {
            var sent = Kv_V1_ScanResponse.Row()
            sent.key = Data(row.key)
            if !row.value.isEmpty { sent.value = Data(row.value) }
            sent.omittedValueBytes = UInt64(row.omittedValueBytes)
            sent.type = Kv_V1_ValueType(row.type)
            sent.version = row.version
            sent.expiresAtMilliseconds = row.expiresAt
            message.rows.append(sent)
            bytes += row.key.count + row.value.count + 32
            guard bytes >= messageBytes else { continue }
            try await task.write(message)
            (message, bytes) = (Kv_V1_ScanResponse(), 0)
        }
        if !message.rows.isEmpty || !message.position.isEmpty { try await task.write(message) }
    }
}

extension GRPCServerContext {
    func scan(_ request: Kv_V1_ScanRequest, _ task: TaskCall) async throws {
        try await Listing(request, reader, settings).run(task)
    }
}
