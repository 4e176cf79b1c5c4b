import KVEnvironment

/// Compresses a table's blocks on an idle helper thread while further blocks are being built.
///
/// 1. Blocks are grouped into pieces for a helper. If the queue is full, the writing thread compresses pieces itself.
/// 2. Blocks keep their order, and the output is identical whichever thread compresses them.
///
/// Only the writing thread adds and takes blocks. That thread never waits for a helper that has not started, so a busy
/// pool costs nothing.
// SENDABLE: `gate` guards the queue and the phases. A piece's phase determines which thread owns its bytes. At most one
// helper runs at a time.
final class BlockPipeline: @unchecked Sendable {
    /// One block within a piece.
    struct Entry {
        /// The end offsets of the block's raw bytes, compressed bytes and index key within the piece.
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

    /// A piece is queued once it has this many raw bytes.
    private static let pieceBytes = 128 * 1024
    /// The queue is full once it holds this many uncompressed bytes; the last block added may overshoot the limit.
    private static let waitingBytesMax = 4 * pieceBytes

    private let codec: BlockCodec
    private let helpers: any WorkerPool
    private let compressor: Compressor
    private let helperCompressor = Compressor()
    private let gate = BlockingGate()
    private let isDone = BlockingCondition()
    private var queue: [Piece] = []
    private var isHelped = false

    // Used only by the thread that writes the table.
    private var current = Piece()
    private var spare: Piece?
    private var waitingBytes = 0

    init(_ codec: BlockCodec, _ compressor: Compressor, helpers: any WorkerPool) {
        self.codec = codec
        self.compressor = compressor
        self.helpers = helpers
    }

    /// Adds a block and its index key.
    func add(_ raw: ByteView, separator: ByteView) {
        current.raw.append(raw)
        current.separators.append(separator)
        current.entries.append(
            Entry(rawEnd: current.raw.count, compressedEnd: 0, separatorEnd: current.separators.count)
        )
        if current.raw.count >= Self.pieceBytes { handOn(callsHelper: true) }
    }

    /// Returns the next compressed piece if the queue is full, and nil otherwise.
    ///
    /// With `isLast`, it returns pieces until the queue is empty.
    func next(isLast: Bool = false) -> Piece? {
        // Do not start a helper thread for the last piece, because it would start too late to save any time.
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

    /// Keeps a piece for reuse, unless its buffers grew too large.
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
        // The job may wait behind compactions until long after the table is written, so it must not keep the buffers.
        if needsHelper { helpers.submit { [weak self] in self?.help() } }
        current = spare ?? Piece()
        spare = nil
    }

    /// Compresses queued pieces until none is left; runs on a helper.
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

    /// Claims the oldest unclaimed piece; the caller holds `gate`.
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
    /// Visits the blocks of a piece returned by `next`, in order; `compressed` is nil if compression saved too little.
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
