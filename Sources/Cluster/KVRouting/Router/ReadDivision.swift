import KVBase
import KVRequests

/// Divides many joined reads among their groups, a slice at a time.
struct ReadDivision: Sendable {
    /// The reads of one group, and their encoding for `RequestBatch.groupRead`.
    struct Part: Sendable {
        let group: GroupID
        var reads: [RequestBatch.Item] = []
        var body: [UInt8] = []
    }

    let batch: RequestBatch
    private var rest: ArraySlice<RequestBatch.Item>
    private(set) var parts: [Part] = []

    init(_ reads: ArraySlice<RequestBatch.Item>, of batch: RequestBatch) { (rest, self.batch) = (reads, batch) }

    var isComplete: Bool { rest.isEmpty }

    mutating func advance(by count: Int, group: (Slot) -> GroupID) {
        let reads = rest.prefix(count)
        batch.bytes.withUnsafeBytes { bytes in
            for var read in reads {
                let id = group(read.slot)
                let index = parts.firstIndex { $0.group == id } ?? parts.count
                if index == parts.count { parts.append(Part(group: id)) }
                read.joinsPrevious = !parts[index].reads.isEmpty
                parts[index].reads.append(read)
                parts[index].body.append(lengthPrefixed: read.request(in: bytes))
            }
        }
        rest = rest[reads.endIndex...]
    }
}
