import Glibc
import KVText

/// Reads the lines of a pipe or file on standard input, without waiting for more than the next line.
struct InputLines {
    private static let lineFeed = UInt8(ascii: "\n")

    private let nextByte: () -> UInt8?
    private var decoder = TextDecoder()
    private var text: [UInt8] = []
    private var hasEnded = false
    private var lineCount = 0

    init(nextByte: @escaping () -> UInt8? = { UInt8(exactly: getchar()) }) { self.nextByte = nextByte }

    /// The next line without its line ending; nil at the end of the input.
    mutating func next() throws(CtlFailure) -> String? {
        while !text.contains(Self.lineFeed), !hasEnded {
            if decoder.failure == nil { readPiece() } else { hasEnded = true }
        }
        lineCount += 1
        var line = text.prefix { $0 != Self.lineFeed }
        if line.count == text.count, let failure = decoder.failure {
            throw .file("line \(lineCount) of standard input: \(failure)")
        }
        guard !text.isEmpty else { return nil }
        text = Array(text.dropFirst(line.count + 1))
        if line.last == UInt8(ascii: "\r") { line.removeLast() }
        return String(decoding: line, as: UTF8.self)
    }

    private mutating func readPiece() {
        var piece: [UInt8] = []
        while piece.last != Self.lineFeed, !hasEnded {
            if let byte = nextByte() { piece.append(byte) } else { hasEnded = true }
        }
        text += decoder.decode(piece, isLast: hasEnded)
    }
}
