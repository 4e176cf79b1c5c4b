import KVBase
import KVRequests

/// An argument that is too long to be buffered without a look at its command; its bytes may not have arrived yet.
struct LongArgument: Equatable {
    /// The offset of the argument's first byte in the parser's input.
    let start: Int
    let length: Int
}

/// An incremental parser of commands: arrays of bulk strings, and inline commands.
///
/// Each call gets all bytes from the start of the current command, and resumes where the last call stopped. The parser
/// returns ranges instead of copying bulk strings.
struct RequestParser {
    enum Step: Equatable {
        /// More bytes are needed.
        case incomplete
        /// A command of `size` bytes, with its arguments in `ranges`; an empty line or array has no ranges.
        case command(size: Int)
        /// An inline command of `size` bytes; `ranges` refer to `inlineBytes`.
        case inlineCommand(size: Int)
        /// A protocol error, with Redis's text but without the prefix `ERR Protocol error: `.
        case malformed(String)
        /// The command exceeds a size limit, which the string explains.
        ///
        /// Call `skipCommand` to continue after it.
        case oversized(String)
        /// The next argument is longer than `plainBytesMax`, or is a payload that may expand to a long string.
        ///
        /// Continue with `take`, `skipCommand`, or `expect` after reading the argument elsewhere.
        case longArgument(LongArgument)
        /// The next `size` bytes belong to a command that is being skipped.
        case skipped(size: Int)
    }

    /// Redis's own limit for an argument; a greater length is a protocol error.
    private static let skippedBytesMax = 512 << 20
    /// The payload of the longest string has some framing, and compression may add a byte to every 32.
    private static let payloadBytesMax = skippedBytesMax + skippedBytesMax / 16
    /// The maximum number of arguments in an oversized command that is skipped; more arguments are a protocol error.
    private static let skippedArgumentsMax = 64 << 20
    private static let remedy = "raise limits.atomic_bytes, or send it in parts"

    static let lacksLineEnd = "expected CRLF after a bulk string"

    /// The longest argument that any command may have in the input buffer, in bytes.
    let plainBytesMax: Int
    /// An argument up to this length is plain even if it is a payload, which can expand 88 times.
    private let shortBytesMax: Int
    let argumentsMax: Int
    let commandBytesMax: Int
    let inlineBytesMax: Int

    private var rangeCount = 0
    /// The positions of the arguments, relative to the command's start.
    ///
    /// The array is longer than `rangeCount`, because emptying it for each command would cost as much as parsing.
    private var storedRanges: [ArgumentRange] = []
    /// The arguments of an inline command, unquoted.
    private(set) var inlineBytes: [UInt8] = []
    /// How many arguments the command says it has; -1 before that is known.
    private var argumentCount = -1
    /// The offset at which parsing resumes.
    private var position = 0
    /// While a command is being skipped: the bytes left in its current argument, and the number of arguments after
    /// that.
    private var skipping: (bytes: Int, arguments: Int)?

    init(_ settings: RESPSettings, plainBytesMax: Int) {
        self.plainBytesMax = plainBytesMax
        shortBytesMax = min(plainBytesMax, 512)
        argumentsMax = settings.argumentsMax
        commandBytesMax = settings.commandBytesMax
        inlineBytesMax = settings.inlineBytesMax
    }

    /// The number of the command's arguments that `withArguments` has so far.
    var parsedCount: Int { rangeCount }
    var unparsedCount: Int { argumentCount - rangeCount }
    var isSkipping: Bool { skipping != nil }

    /// Calls `body` with the arguments of the command that was found in `bytes`.
    @inline(__always)
    @discardableResult
    func withArguments<Result>(in bytes: UnsafeRawBufferPointer, _ body: (Arguments) -> Result) -> Result? {
        storedRanges.withUnsafeBufferPointer { stored in
            guard rangeCount > 0, let base = bytes.baseAddress ?? UnsafeRawPointer(bitPattern: 1) else { return nil }
            return body(Arguments(base: base, ranges: UnsafeBufferPointer(rebasing: stored[..<rangeCount])))
        }
    }

    /// Prepares for the next command.
    @inline(__always)
    mutating func reset() {
        if rangeCount > 1_024 { storedRanges = [] }
        rangeCount = 0
        if !inlineBytes.isEmpty { inlineBytes.removeAll() }
        argumentCount = -1
        position = 0
    }

    /// Drops an oversized command as it arrives, so that it takes no memory.
    mutating func skipCommand() { skip(bytes: position, arguments: unparsedCount) }

    /// Drops the rest of a command: the bytes up to the end of an argument, and then whole arguments.
    mutating func skip(bytes: Int, arguments: Int) {
        skipping = bytes + arguments > 0 ? (bytes, arguments) : nil
        reset()
    }

    /// Prepares for the last arguments of a command whose beginning has left the input.
    mutating func expect(arguments count: Int) {
        reset()
        argumentCount = count
    }

    /// Continues parsing; `bytes` must begin at the start of the current command.
    mutating func parse(_ bytes: UnsafeRawBufferPointer) -> Step {
        guard bytes.count > position else { return .incomplete }
        if argumentCount < 0 {
            if let skipping { return skip(bytes, skipping) }
            guard bytes[0] == UInt8(ascii: "*") else { return parseInline(bytes) }
            switch readLine(bytes, from: 1, tooLong: "too big mbulk count string") {
            case .incomplete: return .incomplete
            case .malformed(let text): return .malformed(text.description)
            case .number(let count, let end):
                guard let count, count <= Self.skippedArgumentsMax else {
                    return .malformed("invalid multibulk length")
                }
                guard count > 0 else { return .command(size: end) }
                argumentCount = count
                position = end
                guard count <= argumentsMax else {
                    return .oversized("the command exceeds the limit of \(argumentsMax) arguments; \(Self.remedy)")
                }
            }
        }
        return parseArguments(bytes, endMax: commandBytesMax)
    }

    /// Continues a command whose argument count is known; `heldBytes` of the command have left the input.
    @inline(never)
    mutating func parseArguments(_ bytes: UnsafeRawBufferPointer, after heldBytes: Int) -> Step {
        parseArguments(bytes, endMax: commandBytesMax - heldBytes)
    }

    /// Accepts a long argument like a short one, and continues; it is reported again until all of it has arrived.
    mutating func take(_ argument: LongArgument, in bytes: UnsafeRawBufferPointer, after heldBytes: Int) -> Step {
        take(argument.length, from: argument.start, in: bytes, endMax: commandBytesMax - heldBytes)
            ?? parseArguments(bytes, after: heldBytes)
    }

    @inline(__always)
    private mutating func parseArguments(_ bytes: UnsafeRawBufferPointer, endMax: Int) -> Step {
        while rangeCount < argumentCount {
            guard position < bytes.count else { return .incomplete }
            guard bytes[position] == UInt8(ascii: "$") else {
                return .malformed("expected '$', got '\(printable(bytes[position]))'")
            }
            switch readLine(bytes, from: position + 1, tooLong: "too big bulk count string") {
            case .incomplete: return .incomplete
            case .malformed(let text): return .malformed(text.description)
            case .number(let length, let start):
                guard let length, length >= 0 else { return .malformed("invalid bulk length") }
                if length > shortBytesMax, length > plainBytesMax || (rangeCount >= 3 && isAtPayload(bytes)) {
                    return Self.report(LongArgument(start: start, length: length), isPayload: isAtPayload(bytes))
                }
                if let step = take(length, from: start, in: bytes, endMax: endMax) { return step }
            }
        }
        return .command(size: position)
    }

    /// Records an argument and returns nil, or returns the reason why that is not possible.
    @inline(__always)
    private mutating func take(_ length: Int, from start: Int, in bytes: UnsafeRawBufferPointer, endMax: Int) -> Step? {
        // The sum cannot overflow, because `start` is at most the number of bytes received, and `length` is at most
        // `payloadBytesMax`.
        let end = start &+ length &+ 2
        guard end <= endMax else {
            return .oversized("the command exceeds the limit of \(commandBytesMax) bytes; \(Self.remedy)")
        }
        guard end <= bytes.count else { return .incomplete }
        guard bytes[end - 2] == UInt8(ascii: "\r"), bytes[end - 1] == UInt8(ascii: "\n") else {
            return .malformed(Self.lacksLineEnd)
        }
        let range = ArgumentRange(offset: start, count: length)
        if rangeCount < storedRanges.count { storedRanges[rangeCount] = range } else { storedRanges.append(range) }
        rangeCount &+= 1
        position = end
        return nil
    }

    /// Whether the next argument is the payload of a RESTORE, alone or after the five words of KV.SESSION DO.
    @inline(never)
    private func isAtPayload(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard rangeCount == 3 || rangeCount == 8 else { return false }
        let name = storedRanges[rangeCount - 3]
        return isWord(UnsafeRawBufferPointer(rebasing: bytes[name.offset...].prefix(min(name.count, 7))), "RESTORE")
    }

    @inline(never)
    private static func report(_ argument: LongArgument, isPayload: Bool) -> Step {
        argument.length <= (isPayload ? payloadBytesMax : skippedBytesMax)
            ? .longArgument(argument)
            : .malformed("invalid bulk length: an argument may have at most \(skippedBytesMax) bytes")
    }

    @inline(never)
    private mutating func skip(_ bytes: UnsafeRawBufferPointer, _ before: (bytes: Int, arguments: Int)) -> Step {
        var rest = before
        if rest.bytes == 0 {
            guard bytes[0] == UInt8(ascii: "$") else { return .malformed("expected '$', got '\(printable(bytes[0]))'") }
            switch readLine(bytes, from: 1, tooLong: "too big bulk count string") {
            case .incomplete: return .incomplete
            case .malformed(let text): return .malformed(text.description)
            case .number(let length, let start):
                guard let length, (0...Self.payloadBytesMax).contains(length) else {
                    return .malformed("invalid bulk length")
                }
                rest = (start + length + 2, rest.arguments - 1)
            }
        }
        let size = min(rest.bytes, bytes.count)
        // Check the CRLF even while skipping. If the length was wrong, the rest of the value would otherwise run as
        // commands.
        for (index, byte) in [(rest.bytes - 2, UInt8(ascii: "\r")), (rest.bytes - 1, UInt8(ascii: "\n"))]
        where (0..<size).contains(index) && bytes[index] != byte {
            return .malformed(Self.lacksLineEnd)
        }
        rest.bytes -= size
        skipping = rest == (0, 0) ? nil : rest
        return .skipped(size: size)
    }

    private enum Line {
        case incomplete
        case malformed(StaticString)
        case number(Int?, end: Int)
    }

    /// Reads a number that ends with CRLF.
    ///
    /// Numbers have at most 20 characters; Redis allows a line of 64 KiB before it gives up.
    @inline(__always)
    private func readLine(_ bytes: UnsafeRawBufferPointer, from start: Int, tooLong: StaticString) -> Line {
        var (index, value) = (start, 0)
        // The common case: a few digits and CRLF. No position is near overflow, because all are within `bytes`.
        let digitsEnd = min(bytes.count &- 2, start &+ 9)
        while index < digitsEnd {
            let digit = bytes[index] &- UInt8(ascii: "0")
            guard digit <= 9 else { break }
            (value, index) = (value &* 10 &+ Int(digit), index &+ 1)
        }
        if index > start, bytes[index] == UInt8(ascii: "\r"), bytes[index &+ 1] == UInt8(ascii: "\n"),
            bytes[start] != UInt8(ascii: "0") || index == start &+ 1
        {
            return .number(value, end: index &+ 2)
        }
        return readUnusualLine(bytes, from: start, tooLong: tooLong)
    }

    @inline(never)
    private func readUnusualLine(_ bytes: UnsafeRawBufferPointer, from start: Int, tooLong: StaticString) -> Line {
        let window = UnsafeRawBufferPointer(rebasing: bytes[start..<min(bytes.count, start + inlineBytesMax)])
        guard let end = window.firstIndex(of: UInt8(ascii: "\r")) else {
            return window.count >= inlineBytesMax ? .malformed(tooLong) : .incomplete
        }
        guard start + end + 1 < bytes.count else { return .incomplete }
        guard bytes[start + end + 1] == UInt8(ascii: "\n") else { return .number(nil, end: start) }
        let number = decimal(UnsafeRawBufferPointer(rebasing: window[..<end])).flatMap { Int(exactly: $0) }
        return .number(number, end: start + end + 2)
    }

    @inline(never)
    private mutating func parseInline(_ bytes: UnsafeRawBufferPointer) -> Step {
        let window = UnsafeRawBufferPointer(rebasing: bytes[position..<min(bytes.count, inlineBytesMax)])
        guard let end = window.firstIndex(of: UInt8(ascii: "\n")) else {
            // The next call resumes the search here.
            position = window.count + position
            return position >= inlineBytesMax ? .malformed("too big inline request") : .incomplete
        }
        let size = position + end + 1
        var line = UnsafeRawBufferPointer(rebasing: bytes[..<(size - 1)])
        if line.last == UInt8(ascii: "\r") { line = UnsafeRawBufferPointer(rebasing: line.dropLast()) }
        storedRanges.removeAll(keepingCapacity: true)
        guard splitInline(line, into: &inlineBytes, &storedRanges) else {
            return .malformed("unbalanced quotes in request")
        }
        rangeCount = storedRanges.count
        return rangeCount == 0 ? .command(size: size) : .inlineCommand(size: size)
    }

    private func printable(_ byte: UInt8) -> String {
        byte >= 0x20 && byte < 0x7f ? String(UnicodeScalar(byte)) : "\\x" + String(byte, radix: 16)
    }
}
