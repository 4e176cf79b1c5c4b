import KVBase
import NIOCore

/// Parses a copy of the input that a paused `CommandReader` has yet to dispatch, and runs nothing.
///
/// Arguments that are too long to be keys appear as empty ones, so that they take no memory.
struct UnreadCommands {
    /// The beginning of a command with a long argument.
    struct Begun {
        var words = CommandQueue.Queued(index: 0, bytes: [], ranges: [])
        /// The bytes that are left of the last word, including its CRLF, and the number of arguments after it.
        var gap: (bytes: Int, argumentsAfter: Int)?
    }

    /// Parsing more in one turn would hold up the event loop.
    private static let sliceBytes = 256 << 10

    private var input: ByteBuffer
    private var chunks: CircularBuffer<ByteBuffer>
    private var parser: RequestParser
    private var begun: Begun?
    /// The positions of `input` and of the current command in all of the connection's input.
    private var offset: Int
    private var commandOffset: Int

    /// `chunks` follow `input`; `parser` may have parsed the beginning of `input`.
    init(
        _ input: ByteBuffer,
        at offset: Int,
        before chunks: CircularBuffer<ByteBuffer>,
        _ parser: RequestParser,
        within command: (begun: Begun, offset: Int)?
    ) {
        (self.input, self.offset, self.chunks, self.parser) = (input, offset, chunks, parser)
        (begun, commandOffset) = (command?.begun, command?.offset ?? offset)
    }

    /// Passes some complete commands and their offsets to `body`, and returns true if no others follow.
    mutating func readSlice(_ body: (Arguments, Int) -> Void) -> Bool {
        var (rest, end) = (exchange(&input, with: ByteBuffer()), offset + Self.sliceBytes)
        defer { input = rest }
        while offset < end {
            if begun == nil { commandOffset = offset }
            if let count = rest.withUnsafeReadableBytes({ skipGap(in: $0) ?? parse($0, body) }) {
                rest.moveReaderIndex(forwardBy: count)
                offset += count
            } else if let chunk = chunks.popFirst() {
                rest.discardReadBytes()
                rest.writeImmutableBuffer(chunk)
            } else {
                return true
            }
        }
        return false
    }

    private mutating func skipGap(in bytes: UnsafeRawBufferPointer) -> Int? {
        guard let (left, argumentsAfter) = begun?.gap, left == 0 || !bytes.isEmpty else { return nil }
        let count = min(left, bytes.count)
        begun?.gap = count < left ? (left - count, argumentsAfter) : nil
        parser.expect(arguments: argumentsAfter)
        return count
    }

    /// Returns the number of bytes that were used, or nil if more are needed.
    private mutating func parse(_ bytes: UnsafeRawBufferPointer, _ body: (Arguments, Int) -> Void) -> Int? {
        guard begun?.gap == nil else { return nil }
        switch begun == nil ? parser.parse(bytes) : parser.parseArguments(bytes, after: 0) {
        case .command(let size) where begun != nil:
            takeWords(bytes).withArguments { body($0, commandOffset) }
            parser.reset()
            return size
        case .command(let size), .skipped(let size):
            parser.withArguments(in: bytes) { body($0, commandOffset) }
            parser.reset()
            return size
        case .inlineCommand(let size):
            parser.inlineBytes.withUnsafeBytes { _ = parser.withArguments(in: $0) { body($0, commandOffset) } }
            parser.reset()
            return size
        case .longArgument(let argument):
            let keptBytes = argument.length <= Limits.keyBytesMax ? argument.length : 0
            guard argument.start + keptBytes <= bytes.count else { return nil }
            var words = takeWords(bytes)
            words.append(bytes[argument.start...].prefix(keptBytes))
            begun = Begun(words: words, gap: (argument.length + 2, parser.unparsedCount - 1))
            return argument.start
        case .oversized:
            begun = nil
            parser.skipCommand()
            return 0
        case .malformed:
            chunks.removeAll()
            return nil
        case .incomplete: return nil
        }
    }

    /// The words so far, followed by those in the parser.
    private mutating func takeWords(_ bytes: UnsafeRawBufferPointer) -> CommandQueue.Queued {
        var words = (begun.take() ?? Begun()).words
        parser.withArguments(in: bytes) { for index in 0..<$0.count { words.append($0[index]) } }
        return words
    }
}
