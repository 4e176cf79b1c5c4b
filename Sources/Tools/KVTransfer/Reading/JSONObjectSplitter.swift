import KVJSON

/// Splits a streamed JSON array, or a sequence of multi-line objects, into single objects.
///
/// Whitespace between tokens is removed, as in JSON lines. The objects are not validated.
struct JSONObjectSplitter {
    private enum State {
        case start
        /// Before an object, inside or outside an array.
        case awaitsObject
        case inObject
        case awaitsComma
        case ended
    }

    private let bytesMax: Int
    private var input: [UInt8] = []
    private var position = 0
    private var state = State.start
    private var isArray = false
    private var isFinished = false
    private var scan = JSONNesting()
    private(set) var currentLine: UInt64 = 1
    private var sawReturn = false
    private var sawSpace = false

    /// The object, valid after `next` returns true.
    private(set) var bytes: [UInt8] = []
    /// The line on which the object starts.
    private(set) var line: UInt64 = 1

    init(bytesMax: Int) {
        self.bytesMax = bytesMax
    }

    mutating func feed(_ piece: [UInt8]) {
        precondition(position == input.count, "\(input.count - position) bytes are still unread")
        (input, position) = (piece, 0)
    }

    mutating func finish() { isFinished = true }

    /// Finds the next object; returns false if more input is needed or the input has ended.
    /// - Throws: `badJSON`, `tooLong`.
    mutating func next() throws(RecordError) -> Bool {
        if state != .inObject { bytes.removeAll(keepingCapacity: true) }
        while position < input.count {
            let byte = input[position]
            position += 1
            if byte == carriageReturn || (byte == lineFeed && !sawReturn) { currentLine += 1 }
            sawReturn = byte == carriageReturn
            if state == .inObject {
                if try take(byte) { return true }
            } else if !isSpace(byte) {
                try between(byte)
            }
        }
        guard isFinished else { return false }
        switch state {
        case .inObject: throw .badJSON(line: line, what: "the input ends within the object that begins here")
        case .awaitsObject where isArray, .awaitsComma where isArray:
            throw .badJSON(line: currentLine, what: "the array is not closed")
        default: return false
        }
    }

    /// Processes a byte within an object, and returns whether it completes the object.
    private mutating func take(_ byte: UInt8) throws(RecordError) -> Bool {
        if !scan.isInString, isSpace(byte) {
            sawSpace = true
            return false
        }
        // Keep a space between two bare tokens, so that the invalid `1 2` does not become `12`.
        if sawSpace, let last = bytes.last, Self.isOfWord(last), Self.isOfWord(byte) { bytes.append(0x20) }
        sawSpace = false
        guard bytes.count < bytesMax else { throw .tooLong(line: line, bytesMax: bytesMax) }
        bytes.append(byte)
        scan.take(byte)
        guard scan.depth == 0 else { return false }
        state = isArray ? .awaitsComma : .awaitsObject
        return true
    }

    private static func isOfWord(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "{"), UInt8(ascii: "}"), UInt8(ascii: "["), UInt8(ascii: "]"), UInt8(ascii: ","),
            UInt8(ascii: ":"), quotationMark:
            false
        default: true
        }
    }

    /// Processes a non-whitespace byte between objects.
    private mutating func between(_ byte: UInt8) throws(RecordError) {
        switch (state, byte) {
        case (.start, UInt8(ascii: "[")): (state, isArray) = (.awaitsObject, true)
        case (.start, UInt8(ascii: "{")), (.awaitsObject, UInt8(ascii: "{")):
            state = .inObject
            line = currentLine
            bytes = [byte]
            scan = JSONNesting()
            scan.take(byte)
            sawSpace = false
        case (.awaitsComma, UInt8(ascii: ",")): state = .awaitsObject
        // A trailing comma is allowed, because some programs write one.
        case (.awaitsComma, UInt8(ascii: "]")),
            (.awaitsObject, UInt8(ascii: "]")) where isArray:
            state = .ended
        default:
            let shown = (0x21..<0x7f).contains(byte) ? "'\(Character(Unicode.Scalar(byte)))'" : "byte \(byte)"
            let wanted = state == .ended ? "nothing" : state == .awaitsComma ? "',' or ']'" : "'{'"
            throw .badJSON(line: currentLine, what: "\(shown) where \(wanted) should be")
        }
    }
}
