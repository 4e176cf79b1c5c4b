import KVBase

// A sequence carries the waiting commands of a pipeline to a leader. docs/formats/request.md
//
// Its reply has the outcome `done`. The value holds the replies of the jobs that ran, in `ReplyFormat`, with each job's
// position as the tag. The integer is a `SequenceEnd`. The other jobs have had no effect.

/// How the sender of a sequence should continue with the jobs that did not run.
package enum SequenceEnd: Int64, Sendable {
    /// They may form another sequence.
    case resumable = 0
    /// The first of them must take its ordinary path.
    case nextRunsAlone = 1
    /// All of them must take their ordinary paths.
    case declined = 2
}

extension RequestBatch {
    /// Adds one command's requests as a job for `joinAsSequence`; several requests become a transaction.
    ///
    /// - Precondition: `mayBeInSequence` holds for the requests, or for the request inside a `coordinated` one.
    package mutating func addJob(_ requests: RequestBatch) {
        let (first, item) = (items.count, requests.items[0])
        guard item.operation == .coordinated else {
            append(contentsOf: requests)
            if requests.items.count > 1 { joinForExecutor(from: first, tag: 0) }
            return
        }
        requests.withRequest(item) {
            append(Request.inner(ofCoordinated: $0), like: item, tag: 0, joinsPrevious: false)
        }
    }

    /// Joins all jobs into one sequence, which is routed like the first of them.
    package mutating func joinAsSequence() {
        let (body, slot) = (transactionBody(items[...]), items[0].slot)
        removeAll()
        add(.sequence, [], .empty, slot, tag: 0) { $0 += body }
    }
}

extension Request {
    /// Whether an encoded request is a sequence, for a group or for the coordinator.
    @inline(__always)
    package static func isSequence(_ bytes: UnsafeRawBufferPointer, _ operation: Operation) -> Bool {
        operation == .sequence
            || (operation == .coordinated && inner(ofCoordinated: bytes).first == Operation.sequence.rawValue)
    }

    /// Skips the header and the empty key.
    fileprivate static func inner(ofCoordinated bytes: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: bytes.dropFirst(RequestHeader.byteCount + 1))
    }

    static func readSequence(_ reader: inout ByteReader, _ origin: Origin) throws(DecodingError) -> Body {
        let start = reader.offset
        let bytes = try reader.readBytes(reader.remaining)
        var jobs = ByteReader(bytes)
        while origin != .logged, !jobs.isAtEnd {
            let job = try jobs.readLengthPrefixed()
            // Check the operation before decoding the job, so that nesting depth stays bounded.
            guard job.first.flatMap(Operation.init)?.mayBeInSequence == true else {
                throw .invalid(offset: start, what: "a request that is not allowed in a sequence")
            }
            _ = try Request(job)
        }
        return .sequence(bytes)
    }
}

extension Operation {
    package var mayBeInSequence: Bool {
        (mayBeInTransaction && self != .check) || self == .transaction || self == .across || self == .program
    }
}
