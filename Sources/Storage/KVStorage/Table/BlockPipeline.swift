import KVEnvironment

/// Compresses the blocks of a table beside the thread that makes them, where another one is idle.
///
/// 1. Blocks are gathered in pieces. A piece is compressed by whoever comes first: a helper, or the thread that writes the table once
///    as much waits as may.
/// 2. They leave in the order in which they came, and what becomes of a block does not depend on who compressed it: the table is the
///    same to the byte.
///
/// One thread adds and takes; it never waits for a helper that has not begun, so that a pool without a free thread costs nothing.
// SENDABLE: `gate` guards the queue and the phases; a piece's bytes are whose phase says so. There is one helper at a time.
final class BlockPipeline: @unchecked Sendable {
    /// A block that is on its way.
    struct Entry {
        /// Where its raw bytes end in the piece, those that are stored if it shrank, and the key for the index.
        var rawEnd: Int
        var compressedEnd: Int
        var separatorEnd: Int
    }

    /// Blocks that are compressed together.
    final class Piece {
        fileprivate enum Phase {
            case waiting
            case taken
            case done
        }

        fileprivate(set) var entries: [Entry] = []
        let raw = GrowBuffer(capacity: BlockPipeline.pieceBytes + 16 * 1024)
        let compressed = GrowBuffer(capacity: BlockPipeline.pieceBytes)
        let separators = GrowBuffer(capacity: 4096)
        fileprivate var phase = Phase.waiting
    }

    /// A piece is handed on at so many raw bytes.
    private static let pieceBytes = 128 * 1024
    /// How many raw bytes may wait, but for the last block.
    private static let waitingBytesMax = 4 * pieceBytes

    private let codec: BlockCodec
    private let helpers: any WorkerPool
    private let compressor: Compressor
    private let helperCompressor = Compressor()
    private let gate = BlockingGate()
    private let isDone = BlockingCondition()
    private var queue: [Piece] = []
    private var isHelped = false

    // Of the thread that writes the table.
    private var current = Piece()
    private var spare: Piece?
    private var waitingBytes = 0

    init(_ codec: BlockCodec, _ compressor: Compressor, helpers: any WorkerPool) {
        self.codec = codec
        self.compressor = compressor
        self.helpers = helpers
    }

    /// Takes in a block and the key that the index will have for it.
    func add(_ raw: ByteView, separator: ByteView) {
        current.raw.append(raw)
        current.separators.append(separator)
        current.entries.append(
            Entry(rawEnd: current.raw.count, compressedEnd: 0, separatorEnd: current.separators.count)
        )
        if current.raw.count >= Self.pieceBytes { handOn(callsHelper: true) }
    }

    /// The next blocks, compressed, where so much waits that some must go; with `isLast`, as long as there are any.
    func next(isLast: Bool = false) -> Piece? {
        // Whoever would help with the rest comes too late.
        if isLast, !current.entries.isEmpty { handOn(callsHelper: false) }
        guard isLast || waitingBytes >= Self.waitingBytesMax else { return nil }
        gate.lock()
        defer { gate.unlock() }
        while let first = queue.first {
            if first.phase == .done {
                waitingBytes -= first.raw.count
                return queue.removeFirst()
            }
            if let piece = takeWaiting() {
                gate.unlock()
                compress(piece, compressor)
                gate.lock()
                piece.phase = .done
            } else {
                gate.wait(for: isDone)
            }
        }
        return nil
    }

    /// Lets a piece be used again, unless a large value made it large.
    func reuse(_ piece: Piece) {
        guard piece.raw.count <= 2 * Self.pieceBytes else { return }
        piece.raw.removeAll()
        piece.compressed.removeAll()
        piece.separators.removeAll()
        piece.entries.removeAll(keepingCapacity: true)
        piece.phase = .waiting
        spare = piece
    }

    private func handOn(callsHelper: Bool) {
        waitingBytes += current.raw.count
        gate.lock()
        queue.append(current)
        let needsHelper = callsHelper && !isHelped
        isHelped = isHelped || needsHelper
        gate.unlock()
        if needsHelper { helpers.submit { self.help() } }
        current = spare ?? Piece()
        spare = nil
    }

    /// Compresses what waits until nothing does.
    ///
    /// On a helper.
    private func help() {
        gate.lock()
        while let piece = takeWaiting() {
            gate.unlock()
            compress(piece, helperCompressor)
            gate.lock()
            piece.phase = .done
            isDone.signal()
        }
        isHelped = false
        gate.unlock()
    }

    /// The oldest piece that nobody is at; gate held.
    private func takeWaiting() -> Piece? {
        let piece = queue.first { $0.phase == .waiting }
        piece?.phase = .taken
        return piece
    }

    private func compress(_ piece: Piece, _ compressor: Compressor) {
        var start = 0
        for position in piece.entries.indices {
            let end = piece.entries[position].rawEnd
            let raw = ByteView(UnsafeRawPointer(piece.raw.base + start), end - start)
            if let compressed = compressor.compress(raw, codec) { piece.compressed.append(compressed) }
            piece.entries[position].compressedEnd = piece.compressed.count
            start = end
        }
    }
}

extension BlockPipeline.Piece {
    /// The blocks in order: raw, compressed where that saves enough, and the index's key.
    ///
    /// Of a piece that `next` gave.
    func visit(
        _ body: (_ raw: ByteView, _ compressed: ByteView?, _ separator: ByteView) throws(StorageError) -> Void
    ) throws(StorageError) {
        var last = BlockPipeline.Entry(rawEnd: 0, compressedEnd: 0, separatorEnd: 0)
        for entry in entries {
            let compressed = view(compressed, last.compressedEnd, entry.compressedEnd)
            try body(
                view(raw, last.rawEnd, entry.rawEnd),
                compressed.count == 0 ? nil : compressed,
                view(separators, last.separatorEnd, entry.separatorEnd)
            )
            last = entry
        }
    }

    private func view(_ buffer: GrowBuffer, _ start: Int, _ end: Int) -> ByteView {
        ByteView(UnsafeRawPointer(buffer.base + start), end - start)
    }
}
