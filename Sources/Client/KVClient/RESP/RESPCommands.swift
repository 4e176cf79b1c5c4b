public import NIOCore

/// A batch of encoded Redis commands, to be sent in one write.
public struct RESPCommands: Sendable {
    /// The encoded bytes.
    public private(set) var buffer: ByteBuffer
    /// The number of requests, which is also the number of replies to expect.
    public private(set) var count = 0
    /// Maps a transaction's request index to the number of replies that precede its EXEC reply.
    private(set) var queuedReplies: [Int: Int] = [:]
    /// Whether a transaction without an error is answered with its results, instead of `OK`.
    var keepsResults = false

    /// Creates an empty batch with a capacity of `bytes`.
    public init(reserving bytes: Int = 256) {
        buffer = ByteBufferAllocator().buffer(capacity: bytes)
    }

    /// Creates a batch with one command.
    public init(_ words: [[UInt8]]) {
        self.init(reserving: words.reduce(16) { $0 + $1.count + 16 })
        append(words)
    }

    /// Appends a request: an array of bulk strings.
    public mutating func append(_ words: [[UInt8]]) {
        writeHeader("*", words.count)
        for word in words { writeBulk(word) }
        count += 1
    }

    /// Appends commands between MULTI and `exec` as one request, whose reply is `OK` or the first error.
    package mutating func append(transaction commands: [[[UInt8]]], exec: [[UInt8]] = [Array("EXEC".utf8)]) {
        let position = count
        for words in [[Array("MULTI".utf8)]] + commands + [exec] { append(words) }
        queuedReplies[position] = commands.count + 1
        count = position + 1
    }

    /// Appends `SET key value` without allocating an array, for the import's inner loop.
    ///
    /// A nonzero `expiresAt`, in milliseconds since 1970, adds `PXAT`.
    public mutating func appendSet(key: [UInt8], value: [UInt8], expiresAt: UInt64 = 0) {
        buffer.writeStaticString(expiresAt == 0 ? "*3\r\n$3\r\nSET\r\n" : "*5\r\n$3\r\nSET\r\n")
        writeBulk(key)
        writeBulk(value)
        if expiresAt > 0 {
            buffer.writeStaticString("$4\r\nPXAT\r\n")
            writeBulk(Array(String(expiresAt).utf8))
        }
        count += 1
    }

    private mutating func writeBulk(_ bytes: [UInt8]) {
        writeHeader("$", bytes.count)
        buffer.writeBytes(bytes)
        buffer.writeStaticString("\r\n")
    }

    private mutating func writeHeader(_ type: StaticString, _ number: Int) {
        buffer.writeStaticString(type)
        buffer.writeString(String(number))
        buffer.writeStaticString("\r\n")
    }
}
