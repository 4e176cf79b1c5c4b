package import NIOCore

/// Reads RESP2 and RESP3 replies that arrive in pieces.
///
/// The reader keeps unfinished strings and aggregates, so it never parses a long reply twice. It checks every length
/// before it allocates memory. After an error the rest of the stream is unreadable, so close the connection.
package struct RESPReader {
    /// The sizes above which a reply is refused.
    package struct Limits: Sendable {
        let lineBytesMax: Int
        let stringBytesMax: Int
        /// Whether a string longer than `stringBytesMax` is truncated instead of being refused.
        let truncatesStrings: Bool
        /// The maximum number of elements in one aggregate; in a map, keys and values both count.
        let elementsMax: Int
        let depthMax: Int
        let replyBytesMax: Int

        package init(
            lineBytesMax: Int,
            stringBytesMax: Int,
            truncatesStrings: Bool = false,
            elementsMax: Int = .max,
            depthMax: Int,
            replyBytesMax: Int = .max
        ) {
            self.lineBytesMax = lineBytesMax
            self.stringBytesMax = stringBytesMax
            self.truncatesStrings = truncatesStrings
            self.elementsMax = elementsMax
            self.depthMax = depthMax
            self.replyBytesMax = replyBytesMax
        }
    }

    package enum Failure: Error, Equatable {
        case unknownType(UInt8)
        case badNumber(String)
        case missingTerminator
        /// A part of the reply exceeds its size limit; the string says which part.
        case tooLong(String)
        case tooDeep(Int)
    }

    /// The first byte of a value.
    private enum Marker: Unicode.Scalar {
        case simple = "+"
        case error = "-"
        case integer = ":"
        case null = "_"
        case boolean = "#"
        case double = ","
        case bigNumber = "("
        case bulk = "$"
        case blobError = "!"
        case verbatim = "="
        case array = "*"
        case set = "~"
        case map = "%"
        case push = ">"
        case attribute = "|"
    }

    private enum Step {
        case needsBytes
        /// Some bytes were consumed, but no value is complete yet.
        case advanced
        case completed(RESPReply)
    }

    private struct OpenString {
        let marker: Marker
        var bytesLeft: Int
        var bytes: [UInt8] = []
    }

    private struct OpenAggregate {
        let marker: Marker
        let count: Int
        var elements: [RESPReply] = []

        var closed: Step {
            switch marker {
            case .map: .completed(.map(elements))
            case .push: .completed(.push(elements))
            // An attribute only annotates the next value, so it is dropped.
            case .attribute: .advanced
            default: .completed(.array(elements))
            }
        }
    }

    private let limits: Limits
    private var string: OpenString?
    /// The stack of aggregates that are still being read, with the innermost last.
    private var aggregates: [OpenAggregate] = []
    private var replyBytes = 0

    package init(_ limits: Limits) { self.limits = limits }

    /// How many bytes of an unfinished reply have been consumed.
    package var unfinishedBytes: Int { replyBytes }

    /// Returns the next complete reply, or nil if more bytes are needed.
    ///
    /// An unfinished line stays in `buffer`, so append new bytes to the same buffer.
    package mutating func next(_ buffer: inout ByteBuffer) throws(Failure) -> RESPReply? {
        while true {
            let start = buffer.readerIndex
            var step = string == nil ? try readHeader(&buffer) : try readString(&buffer)
            replyBytes += buffer.readerIndex - start
            guard replyBytes <= limits.replyBytesMax else { throw .tooLong("reply over \(limits.replyBytesMax) bytes") }
            if case .needsBytes = step { return nil }
            // If the value completes an aggregate, that aggregate is in turn added to its parent.
            while case .completed(let value) = step {
                guard let top = aggregates.indices.last else {
                    replyBytes = 0
                    return value
                }
                aggregates[top].elements.append(value)
                guard aggregates[top].elements.count == aggregates[top].count else { break }
                step = aggregates.removeLast().closed
            }
        }
    }

    private mutating func readHeader(_ buffer: inout ByteBuffer) throws(Failure) -> Step {
        guard let byte = buffer.getInteger(at: buffer.readerIndex, as: UInt8.self) else { return .needsBytes }
        guard let marker = Marker(rawValue: Unicode.Scalar(byte)) else { throw .unknownType(byte) }
        guard let text = try readLine(&buffer) else { return .needsBytes }
        switch marker {
        case .simple: return .completed(.simple(text))
        case .error: return .completed(.error(text))
        case .integer: return .completed(.integer(Int64(try Self.number(text))))
        case .null: return .completed(.null)
        case .double: return .completed(.double(text))
        case .bigNumber: return .completed(.bigNumber(text))
        case .boolean:
            guard text == "t" || text == "f" else { throw .badNumber(text) }
            return .completed(.boolean(text == "t"))
        case .bulk, .blobError, .verbatim: return try openString(marker, length: Self.number(text))
        case .array, .set, .map, .push, .attribute: return try openAggregate(marker, count: Self.number(text))
        }
    }

    /// Returns the text between the marker and CR LF, or nil if the line is incomplete.
    private func readLine(_ buffer: inout ByteBuffer) throws(Failure) -> String? {
        let framingBytes = 3
        let window = buffer.readableBytesView.prefix(limits.lineBytesMax + framingBytes)
        guard let feed = window.firstIndex(of: UInt8(ascii: "\n")) else {
            if window.count < limits.lineBytesMax + framingBytes { return nil }
            throw .tooLong("line over \(limits.lineBytesMax) bytes")
        }
        let length = feed + 1 - window.startIndex - framingBytes
        guard length >= 0, window[feed - 1] == UInt8(ascii: "\r") else { throw .missingTerminator }
        defer { buffer.moveReaderIndex(forwardBy: length + framingBytes) }
        return buffer.getString(at: buffer.readerIndex + 1, length: length)
    }

    private mutating func openString(_ marker: Marker, length: Int) throws(Failure) -> Step {
        if length == -1, marker == .bulk { return .completed(.null) }
        guard length >= 0 else { throw .badNumber(String(length)) }
        guard length <= limits.stringBytesMax || limits.truncatesStrings else {
            throw .tooLong("bulk string of \(length) bytes")
        }
        string = OpenString(marker: marker, bytesLeft: length)
        string?.bytes.reserveCapacity(min(length, limits.stringBytesMax))
        return .advanced
    }

    private mutating func readString(_ buffer: inout ByteBuffer) throws(Failure) -> Step {
        // Move the string out of the property, so that its bytes are uniquely referenced and appending does not copy
        // them.
        guard var open = string.take() else { return .advanced }
        let arrived = min(open.bytesLeft, buffer.readableBytes)
        let kept = min(arrived, limits.stringBytesMax - open.bytes.count)
        buffer.withUnsafeReadableBytes { open.bytes += UnsafeRawBufferPointer(rebasing: $0[..<kept]) }
        buffer.moveReaderIndex(forwardBy: arrived)
        open.bytesLeft -= arrived
        guard open.bytesLeft == 0, let terminator = buffer.readInteger(as: UInt16.self) else {
            string = open
            return .needsBytes
        }
        guard terminator == 0x0d0a else { throw .missingTerminator }
        let bytes = open.bytes
        switch open.marker {
        case .blobError: return .completed(.error(String(decoding: bytes, as: UTF8.self)))
        case .verbatim:
            // A verbatim string starts with a format prefix such as `txt:`.
            guard bytes.count >= 4, bytes[3] == UInt8(ascii: ":") else { throw .badNumber(String(bytes.count)) }
            return .completed(.bulk(Array(bytes[4...])))
        default: return .completed(.bulk(bytes))
        }
    }

    private mutating func openAggregate(_ marker: Marker, count: Int) throws(Failure) -> Step {
        if count == -1, marker == .array { return .completed(.null) }
        let (elements, overflows) = count.multipliedReportingOverflow(
            by: marker == .map || marker == .attribute ? 2 : 1
        )
        guard count >= 0, !overflows else { throw .badNumber(String(count)) }
        guard elements <= limits.elementsMax else { throw .tooLong("aggregate of \(count) elements") }
        let aggregate = OpenAggregate(marker: marker, count: elements)
        guard elements > 0 else { return aggregate.closed }
        guard aggregates.count < limits.depthMax else { throw .tooDeep(limits.depthMax) }
        aggregates.append(aggregate)
        return .advanced
    }

    private static func number(_ text: String) throws(Failure) -> Int {
        guard let number = Int(text), text.first != "+" else { throw .badNumber(String(text.prefix(40))) }
        return number
    }
}
