import KVBase
import KVRequests
import KVTelemetry
import NIOCore

extension Reply {
    /// The outcome under which the metrics count this reply.
    var operationOutcome: OperationOutcome {
        switch outcome {
        case .done, .found, .number, .result, .opened: .ok
        case .absent: .notFound
        case .conditionFailed: .conditionFailed
        case .failed: error?.code == .unknownOutcome ? .unknown : .failed
        }
    }

    var errorLine: String { error?.respLine ?? "ERR internal: the request failed without a reason" }
}

extension ByteBuffer {
    /// Writes the service's reply in the form that the command answers with.
    mutating func write(_ reply: borrowing Reply, as shape: ReplyShape, isRESP3: Bool, now: @Sendable () -> UInt64) {
        guard reply.outcome != .failed else { return writeFailure(reply, as: shape) }
        if reply.outcome == .result {
            if shape == .references { return writeReferences(ofRangeIn: reply, isRESP3: isRESP3) }
            let hasMore = reply.integer != 0
            return writeResult(reply.value ?? .empty, hasMore: hasMore, as: shape, isRESP3: isRESP3, now: now)
        }
        switch shape {
        case .ok:
            if reply.outcome == .conditionFailed { writeNull(isRESP3: isRESP3) } else { writeStaticString("+OK\r\n") }
        case .value:
            if let value = reply.value { writeBulk(value) } else { writeNull(isRESP3: isRESP3) }
        case .flag:
            writeNumber(reply.outcome == .conditionFailed || reply.outcome == .absent ? 0 : 1)
        case .length where reply.type != .string: writeError(ServiceError.wrongType.respLine)
        case .number, .length:
            writeNumber(reply.outcome == .absent ? 0 : reply.integer)
        case .type:
            if reply.outcome == .absent {
                writeStaticString("+none\r\n")
            } else {
                writeString("+\(reply.type.name)\r\n")
            }
        case .secondsToLive, .millisecondsToLive, .expiryInSeconds, .expiryInMilliseconds:
            writeNumber(
                reply.outcome == .absent ? -2 : reply.expiresAt == 0 ? -1 : shape.show(reply.expiresAt, now: now)
            )
        case .renamed:
            if reply.outcome == .absent { writeError(noSuchKey) } else { writeStaticString("+OK\r\n") }
        case .renamedIfAbsent:
            if reply.outcome == .absent {
                writeError(noSuchKey)
            } else {
                writeNumber(reply.outcome == .conditionFailed ? 0 : 1)
            }
        case .references:
            if let value = reply.value { writeNumber(references(value)) } else { writeNull(isRESP3: isRESP3) }
        case .sum, .values, .allOK, .watched, .transaction, .errorWherePresent, .result,
            .converted, .custom:
            writeError("ERR internal: a reply of the wrong kind")
        }
    }

    @inline(never)
    private mutating func writeFailure(_ reply: borrowing Reply, as shape: ReplyShape) {
        let isCollection = shape == .references && reply.error?.code == .wrongType
        if isCollection { writeNumber(1) } else { writeError(reply.errorLine) }
    }

    /// Answers OBJECT REFCOUNT from the first bytes of a string.
    @inline(never)
    private mutating func writeReferences(ofRangeIn reply: borrowing Reply, isRESP3: Bool) {
        var reader = ByteReader(reply.value ?? .empty)
        guard case .bytes(let start) = try? reader.readToken(), !start.isEmpty || reply.version != 0 else {
            return writeNull(isRESP3: isRESP3)
        }
        writeNumber(references(start))
    }

    /// Writes a reply whose shape needs parameters from `detail`.
    mutating func write(
        _ reply: borrowing Reply,
        as shape: ReplyShape,
        _ detail: Aggregate,
        isRESP3: Bool,
        now: @Sendable () -> UInt64
    ) {
        if let capture = detail.capture { return write(reply, capture, isRESP3: isRESP3, now: now) }
        if reply.outcome == .failed { return writeError(reply.errorLine) }
        if let convert = detail.convert { return convert(OwnedReply(copying: reply), &self, isRESP3) }
        assert(shape == .errorWherePresent)
        guard reply.type == .string else { return writeError(ServiceError.wrongType.respLine) }
        guard reply.outcome != .absent else { return writeNull(isRESP3: isRESP3) }
        writeError(detail.errorLine ?? RESPError.syntax.text)
    }

    /// Writes the reply to a command that was executed as several requests.
    mutating func write(_ aggregate: Aggregate, as shape: ReplyShape, isRESP3: Bool, now: @Sendable () -> UInt64) {
        if let line = aggregate.errorLine {
            return writeError(
                aggregate.isPartlyApplied ? "UNKNOWN the command was only partly applied: \(line)" : line
            )
        }
        switch shape {
        case .sum: writeNumber(aggregate.sum)
        case .allOK, .watched: writeStaticString("+OK\r\n")
        default:
            writeArrayHead(aggregate.values.count)
            writeValues(of: aggregate, aggregate.values.indices, isRESP3: isRESP3)
        }
    }

    mutating func writeValues(of aggregate: Aggregate, _ parts: Range<Int>, isRESP3: Bool) {
        aggregate.bytes.withUnsafeBytes { bytes in
            for value in aggregate.values[parts] {
                if value.count < 0 {
                    writeNull(isRESP3: isRESP3)
                } else {
                    writeBulk(UnsafeRawBufferPointer(rebasing: bytes[value.offset..<(value.offset + value.count)]))
                }
            }
        }
    }
}

extension ReplyShape {
    /// Converts an expiry time to a TTL or a timestamp, in the unit of this reply shape.
    ///
    /// The `halfway` parameter is the remainder, in milliseconds, at which seconds are rounded up.
    func show(_ expiresAt: UInt64, now: @Sendable () -> UInt64, halfway: Int64 = 500) -> Int64 {
        var milliseconds = Int64(clamping: expiresAt)
        if isTimeToLive {
            milliseconds = max(0, milliseconds - Int64(clamping: now()))
        }
        guard self == .secondsToLive || self == .expiryInSeconds else { return milliseconds }
        return milliseconds / 1_000 + (milliseconds % 1_000 >= halfway ? 1 : 0)
    }
}

private let noSuchKey = "ERR no such key"

/// The reference count that Redis would report.
///
/// Redis shares small integers, and reports `Int32.max` for them.
private func references(_ value: UnsafeRawBufferPointer) -> Int64 {
    decimal(value).map { (0..<10_000).contains($0) } == true ? Int64(Int32.max) : 1
}

extension Aggregate {
    /// Whether some parts of the transaction have applied their writes while other parts are known to have failed.
    fileprivate var isPartlyApplied: Bool {
        writes > 0 && capture?.changesNothing != true && errorLine?.hasPrefix("UNKNOWN") == false
    }

    /// Records the reply to one part; the first failure becomes the command's error.
    func take(part: Int, _ reply: borrowing Reply, bytesMax: Int) {
        remaining -= 1
        partEnd = max(partEnd, part + 1)
        if reply.outcome == .failed {
            // MGET answers null for a key that holds a collection.
            if reply.error?.code == .wrongType, part < values.count { return }
            // An unknown outcome overrides other errors, because the client must learn that a write may have happened.
            if errorLine == nil || reply.error?.code == .unknownOutcome { errorLine = reply.errorLine }
            return
        }
        if reply.outcome == .done { writes += 1 }
        if !versions.isEmpty { versions[part] = reply.version }
        if reply.outcome == .done || reply.outcome == .found || reply.outcome == .number { sum += 1 }
        guard part < values.count, let value = reply.value else { return }
        guard bytes.count + value.count <= bytesMax else {
            isTooLong = true
            errorLine = "ERR the reply would exceed the limit of \(bytesMax) bytes"
            return
        }
        values[part] = ArgumentRange(offset: bytes.count, count: value.count)
        bytes.append(contentsOf: value)
    }
}
