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

extension Reply {
    /// The reply to a sequence of which no job has run.
    package static var declined: Reply { Reply(.done, integer: SequenceEnd.declined.rawValue) }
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
    package mutating func joinAsSequence(flags: RequestFlags = []) {
        let (body, slot) = (transactionBody(items[...]), items[0].slot)
        removeAll()
        add(.sequence, flags, .empty, slot, tag: 0) { $0 += body }
    }
}

extension Request {
    /// Whether an encoded request is a sequence, for a group or for the coordinator.
    @inline(__always)
    package static func isSequence(_ bytes: UnsafeRawBufferPointer, _ operation: Operation) -> Bool {
        flags(ofWrapped: .sequence, in: bytes, operation) != nil
    }

    /// Whether an encoded request is a sequence that the coordinator may decline.
    package static func isOptional(_ bytes: UnsafeRawBufferPointer, _ operation: Operation) -> Bool {
        flags(ofWrapped: .sequence, in: bytes, operation)?.contains(.optional) == true
    }

    /// Whether an encoded request is a transaction whose scripts share their sources.
    @inline(__always)
    package static func sharesSources(_ bytes: UnsafeRawBufferPointer, _ operation: Operation) -> Bool {
        flags(ofWrapped: .across, in: bytes, operation)?.contains(.sharesSources) == true
    }

    /// The flags of a request, or of the request inside a `coordinated` one; nil unless its operation is `wanted`.
    @inline(__always)
    private static func flags(
        ofWrapped wanted: Operation,
        in bytes: UnsafeRawBufferPointer,
        _ operation: Operation
    ) -> RequestFlags? {
        guard operation == wanted || operation == .coordinated else { return nil }
        let request = operation == wanted ? bytes : inner(ofCoordinated: bytes)
        return request.count > 1 && request[0] == wanted.rawValue ? RequestFlags(rawValue: request[1]) : nil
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
