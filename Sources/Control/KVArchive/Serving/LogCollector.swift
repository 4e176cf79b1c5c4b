import KVAdminModel
import KVBackup
import KVBase
import KVEnvironment
import KVRequests
import KVService
import Synchronization

/// Reads, verifies and compresses this node's part of one round.
final class LogCollector: Sendable {
    /// The node encodes each page on its home scheduler, so a larger page would delay clients.
    private static let pageBytes = 512 << 10
    /// The target size of a round's compressed pages.
    ///
    /// Once it is reached, each group stops after at least one page, and the next round follows immediately.
    private static let objectBytes = 16 << 20
    private static let parallelGroups = 16

    private struct Part: Sendable {
        var progress: LogProgress
        var pages: [LogObject.Page] = []
        var bytes = 0
    }

    private let host: ArchiveHost
    private let compressedBytes = Atomic(0)

    init(_ host: ArchiveHost) { self.host = host }

    func collect(_ reads: [LogRead]) async throws -> (LogObject, Shipment) {
        let parts = try await reads.map(inParallel: Self.parallelGroups) { await self.read($0) }
        // Fetch the terms after the reads, so that they reveal a forced recovery that happened during the reads.
        let replicas = await host.status().groups
        var (object, shipment) = (LogObject(), Shipment())
        for (read, var part) in zip(reads, parts) {
            let term = replicas.first { $0.id == "\(read.group)" }?.term
            switch (part.progress, term) {
            case (.failed, _): break
            case (_, nil): part = Part(progress: .failed("the node has no replica of it"))
            case (.lacking, _): break
            case (.shipped(let last, let end, _, let timeMs, let checksum), let term?):
                let recoveries = RecoveryTerms.recoveries(before: term)
                part.progress = .shipped(
                    last: last,
                    end: end,
                    recoveries: recoveries,
                    entryTimeMs: timeMs,
                    checksum: checksum
                )
            }
            object.pages += part.pages
            (shipment.groups[read.group], shipment.bytes) = (part.progress, shipment.bytes + part.bytes)
        }
        return (object, shipment)
    }

    private func read(_ order: LogRead) async -> Part {
        var part = Part(progress: .lacking)
        do {
            var piece = try await read(order.group, from: order.after.map { $0 &+ 1 } ?? .max)
            // Read only up to the end that the first answer reports. Under steady writes, the log's end keeps moving.
            let end = piece.applied
            var (last, timeMs) = (order.after ?? end, UInt64(0))
            let own = order.after == nil || order.checksum != nil ? try await checksum(of: last, in: order.group) : nil
            part.progress = .shipped(last: last, end: end, recoveries: 0, entryTimeMs: 0, checksum: own)
            if let own, let saved = order.checksum, own != saved { return part }
            while !piece.bytes.isEmpty {
                last = try RetainedLog.check(piece.bytes, group: order.group, after: last)
                let newest = try RetainedLog.entries(piece.bytes, GroupID(order.group)).last
                timeMs = newest?.time ?? timeMs
                let page = try LogObject.Page(piece.bytes, of: order.group)
                part.pages.append(page)
                part.bytes += piece.bytes.count
                part.progress = .shipped(
                    last: last,
                    end: end,
                    recoveries: 0,
                    entryTimeMs: timeMs,
                    checksum: newest?.checksum
                )
                let total = compressedBytes.add(page.compressed.count, ordering: .relaxed).newValue
                guard last < end, total < Self.objectBytes else { break }
                piece = try await read(order.group, from: last + 1)
            }
        } catch {
            // If some pages were read, ship them. The next round will meet the failure again and report it.
            guard part.pages.isEmpty else { return part }
            let code = (error as? ServiceError)?.code
            part.progress = code == .notFound || code == .corruption || error.isLoss ? .lacking : .failed(error.text)
        }
        return part
    }

    /// Nil if the replica lacks the entry.
    private func checksum(of index: UInt64, in group: UInt32) async throws -> UInt32? {
        guard index > 0 else { return nil }
        do {
            let page = try await read(group, from: index, bytesMax: 1).bytes
            return page.isEmpty ? nil : try RetainedLog.entries(page, GroupID(group)).first?.checksum
        } catch let error as ServiceError where error.code == .notFound || error.code == .corruption { return nil }
    }

    private func read(_ group: UInt32, from index: UInt64, bytesMax: Int = pageBytes) async throws -> LogPiece {
        try await answer { host.backups.readLog(GroupID(group), from: index, bytesMax: bytesMax, completion: $0) }
    }
}
