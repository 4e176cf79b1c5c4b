/// Reads TSV and CSV records from bytes that come in pieces of any size.
///
/// | state \ byte   | delimiter | quote          | line feed     | other       |
/// |----------------|-----------|----------------|---------------|-------------|
/// | recordStart    | column    | → quoted (CSV) | blank: skip   | → column    |
/// | columnStart    | column    | → quoted (CSV) | record        | → column    |
/// | column         | column    | literal        | record        | literal     |
/// | quoted         | literal   | → quoteInside  | literal       | literal     |
/// | quoteInside    | column    | literal quote  | record        | error       |
/// | quoteClosed    | column    | error          | record        | error       |
/// | comment        |           |                | → recordStart |             |
///
/// A CR is data, unless a line feed follows or the layout ends lines with CR alone. Leading spaces in a column are
/// skipped before a quote, and always with `skipsSpaces`.
struct DelimitedParser {
    private enum State {
        case recordStart
        case columnStart
        case column
        case quoted
        case quoteInside
        /// In the spaces after a closing quote.
        case quoteClosed
        case comment
    }

    private let delimiter: UInt8
    private let quote: UInt8?
    private let comment: UInt8?
    private let returnEndsLine: Bool
    private let skipsSpaces: Bool
    private let bytesMax: Int

    private var input: [UInt8] = []
    private var position = 0
    private var isFinished = false
    private var state = State.recordStart
    private var sawReturn = false
    private(set) var currentLine: UInt64 = 1

    /// The concatenated columns of the record, valid after `next` returns true.
    private(set) var bytes: [UInt8] = []
    /// Where each column ends in `bytes`.
    private(set) var ends: [Int] = []
    /// The line on which the record starts.
    private(set) var line: UInt64 = 1
    /// Whether one of the columns was in quotes.
    private(set) var hasQuotes = false
    /// Whether a column starts with a literal quote.
    private(set) var hasPlainQuote = false
    private var isWhole = false

    init(_ layout: InputLayout, comment: UInt8?, bytesMax: Int = ImportLimits.recordBytesMax) {
        delimiter = layout.separator
        quote = layout.quote
        returnEndsLine = layout.returnEndsLine
        skipsSpaces = layout.skipsSpaces
        self.comment = comment
        self.bytesMax = bytesMax
    }

    /// Supplies the next piece of input.
    ///
    /// The previous piece must be fully consumed.
    mutating func feed(_ piece: [UInt8]) {
        precondition(position == input.count, "\(input.count - position) bytes are still unread")
        input = piece
        position = 0
    }

    /// Marks the end of the input.
    mutating func finish() {
        isFinished = true
    }

    var count: Int { ends.count }

    func column(_ index: Int) -> ArraySlice<UInt8> {
        bytes[(index == 0 ? 0 : ends[index - 1])..<ends[index]]
    }

    /// Parses the next record; returns false if more input is needed or the input has ended.
    /// - Throws: `unclosedQuote`, `textAfterQuote`, `tooLong`.
    mutating func next() throws(RecordError) -> Bool {
        if isWhole { startRecord() }
        while position < input.count {
            if state == .column, !sawReturn, try takeRun() { continue }
            let byte = input[position]
            position += 1
            if sawReturn {
                sawReturn = false
                if byte != lineFeed {
                    guard state != .quoteInside, state != .quoteClosed else { throw .textAfterQuote(line: line) }
                    try take(carriageReturn)
                }
            } else if byte == carriageReturn, state != .quoted, returnEndsLine || state != .comment {
                if returnEndsLine {
                    guard try step(lineFeed) else { continue }
                    isWhole = true
                    return true
                }
                sawReturn = true
                if state == .recordStart { line = currentLine }
                continue
            }
            if byte == carriageReturn, state != .quoted, state != .comment {
                // After two CRs in a row, the first is data, and the second may still end the line.
                sawReturn = true
                continue
            }
            if try step(byte) {
                isWhole = true
                return true
            }
        }
        guard isFinished else { return false }
        return try end()
    }

    /// Copies a run of ordinary bytes into the column; returns false if the run is empty.
    private mutating func takeRun() throws(RecordError) -> Bool {
        var end = position
        while end < input.count {
            let byte = input[end]
            if byte == delimiter || byte == lineFeed || byte == carriageReturn || byte == quote { break }
            end += 1
        }
        guard end > position else { return false }
        guard bytes.count + end - position <= bytesMax else { throw .tooLong(line: line, bytesMax: bytesMax) }
        bytes += input[position..<end]
        position = end
        return true
    }

    /// Processes one byte, and returns whether it completes a record.
    private mutating func step(_ byte: UInt8) throws(RecordError) -> Bool {
        switch state {
        case .comment:
            if byte == lineFeed {
                currentLine += 1
                state = .recordStart
            }
        case .quoted:
            if byte == quote {
                state = .quoteInside
            } else {
                if byte == (returnEndsLine ? carriageReturn : lineFeed) { currentLine += 1 }
                try append(byte)
            }
        case .recordStart where byte == lineFeed:
            currentLine += 1
        case .recordStart where byte == comment:
            state = .comment
        case .recordStart, .columnStart, .column, .quoteInside, .quoteClosed:
            if state == .recordStart { line = currentLine }
            if byte == lineFeed {
                currentLine += 1
                ends.append(bytes.count)
                return true
            } else if byte == delimiter {
                ends.append(bytes.count)
                state = .columnStart
            } else {
                try take(byte)
            }
        }
        return false
    }

    /// Processes an unquoted byte, an opening quote, or the second quote of a doubled pair.
    private mutating func take(_ byte: UInt8) throws(RecordError) {
        if byte == quote {
            switch state {
            case .recordStart, .columnStart:
                openQuote()
                return
            case .column where bytes[(ends.last ?? 0)...].allSatisfy { $0 == space }:
                bytes.removeSubrange((ends.last ?? 0)...)
                openQuote()
                return
            case .quoteInside:
                state = .quoted
                return try append(byte)
            default: break
            }
        } else if byte == space {
            if state == .columnStart, skipsSpaces { return }
            if state == .quoteInside || state == .quoteClosed {
                state = .quoteClosed
                return
            }
        }
        guard state != .quoteInside, state != .quoteClosed else { throw .textAfterQuote(line: line) }
        if byte == quotationMark, state != .column { hasPlainQuote = true }
        state = .column
        try append(byte)
    }

    private mutating func openQuote() {
        state = .quoted
        hasQuotes = true
    }

    private mutating func append(_ byte: UInt8) throws(RecordError) {
        guard bytes.count < bytesMax else { throw .tooLong(line: line, bytesMax: bytesMax) }
        bytes.append(byte)
    }

    private mutating func end() throws(RecordError) -> Bool {
        guard state != .quoted else { throw .unclosedQuote(line: line) }
        // A CR at the end of the input counts as a line ending.
        sawReturn = false
        guard state != .recordStart, state != .comment else { return false }
        ends.append(bytes.count)
        isWhole = true
        return true
    }

    private mutating func startRecord() {
        isWhole = false
        bytes.removeAll(keepingCapacity: true)
        ends.removeAll(keepingCapacity: true)
        hasQuotes = false
        hasPlainQuote = false
        state = .recordStart
    }
}

let lineFeed = UInt8(ascii: "\n")
let carriageReturn = UInt8(ascii: "\r")
let space = UInt8(ascii: " ")
let byteOrderMark: [UInt8] = [0xef, 0xbb, 0xbf]
