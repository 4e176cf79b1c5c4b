import KVBase
package import KVRequests
import KVStorage

// Runs a batch of plain writes in a round, so that the overlays still know every unapplied change.

extension GroupTrial {
    /// A batch that reads more would hold up the executor.
    private static var plainReadBytesMax: Int { 1 << 20 }

    /// Runs the commands of an entry's payload as one job, and returns their results.
    ///
    /// The result is nil if a write's first key is on the disk, a write meets a lock or a limit, or the replies are long.
    /// No write has then had an effect, and the caller logs the payload as it is.
    package func run(plainWrites payload: UnsafeRawBufferPointer) -> [Result<OwnedReply, ServiceError>]? {
        guard let requests = warmRequests(in: payload) else { return nil }
        var results: [Result<OwnedReply, ServiceError>] = []
        var (replyBytes, isKept) = (0, false)
        results.reserveCapacity(requests.count)
        beginJob(readBytesMax: Self.plainReadBytesMax)
        attempt {
            for (request, bytes) in requests where failure == nil {
                run(request, keptAs: bytes) { reply in
                    replyBytes += reply.value?.count ?? 0
                    results.append(reply.owned)
                }
            }
            isKept = failure == nil && !needsParts && Limit.sequenceReplyBytes.admits(4 * replyBytes)
            return isKept
        }
        return isKept ? results : nil
    }

    /// Copies and decodes the requests; nil if one is routed by another shard map, or its key is on the disk.
    private func warmRequests(in payload: UnsafeRawBufferPointer) -> [(Request, UnsafeRawBufferPointer)]? {
        var (reader, requests) = (EntryReader(payload), [(Request, UnsafeRawBufferPointer)]())
        do {
            while let command = try reader.next() {
                let bytes = keep(command.request(in: payload))
                let request = try Request(bytes, from: .logged)
                guard locate(request.slot) == (command.shard, group, command.epoch) else { return nil }
                if request.operation.isCompound || Decision.readsRow(request) {
                    let overlay = try overlay(of: command.shard, command.epoch)
                    guard try overlay.reader.withRow(request.key, true, { _ in }) != .needsDisk else { return nil }
                }
                requests.append((request, bytes))
            }
        } catch {
            // Applying the entry reports the error.
            return nil
        }
        return requests
    }
}
