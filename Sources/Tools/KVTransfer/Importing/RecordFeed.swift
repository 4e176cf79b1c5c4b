import Dispatch
import KVClient
import Synchronization

/// Reads and parses an import's input on its own thread, a few batches ahead of the consumer.
final class RecordFeed: Sendable {
    enum Event: Sendable {
        case records([Record], bytesRead: UInt64)
        /// This line of a collection is dropped, because the unreadable input after it may have further parts.
        case withheld(line: UInt64)
        /// The input has ended or failed; `explanation` may add detail to the error.
        case ended(ImportError?, explanation: String? = nil, bytesRead: UInt64)
    }

    private static let batchRecordsMax = 512
    /// The maximum size of a batch, which bounds the memory used by queued batches.
    private static let batchBytesMax = 1 << 20
    private static let batchesAheadMax = 8

    private let source: any ByteSource
    private let specification: RecordSpecification
    private let diversion: RecordDiversion?
    private let deliver: @Sendable (Event) -> Void
    private let room = DispatchSemaphore(permits: RecordFeed.batchesAheadMax)
    private let isStopped = Atomic<Bool>(false)

    init(
        _ source: any ByteSource,
        _ specification: RecordSpecification,
        diversion: RecordDiversion? = nil,
        deliver: @escaping @Sendable (Event) -> Void
    ) {
        self.diversion = diversion
        self.source = source
        self.specification = specification
        self.deliver = deliver
    }

    func start() {
        DispatchQueue(label: "import-reader").async { self.run() }
    }

    /// Reports that a batch was consumed, so that another may be read.
    func batchTaken() { room.signal() }

    /// Stops reading at the next batch.
    ///
    /// Further events may or may not arrive.
    func stop() {
        isStopped.store(true, ordering: .releasing)
        room.signal()
    }

    /// Pauses reading, because several batches with long strings would take too much memory.
    private func waitUntilAllAreTaken() {
        var permits = 0
        while permits < Self.batchesAheadMax, !isStopped.load(ordering: .acquiring) {
            room.wait()
            permits += 1
        }
        for _ in 0..<permits { room.signal() }
    }

    private func run() {
        var reader = RecordReader(specification)
        reader.keepsSparse = true
        var batch: [Record] = []
        var batchBytes = 0
        var bytesRead: UInt64 = 0

        func flush() {
            guard !batch.isEmpty else { return }
            room.wait()
            deliver(.records(batch, bytesRead: bytesRead))
            batch = []
            if batchBytes > ClientLimits.ordinaryTransferBytesMax { waitUntilAllAreTaken() }
            batchBytes = 0
        }

        func add(_ record: Record) {
            guard !isStopped.load(ordering: .acquiring) else { return }
            batchBytes += record.key.count + record.stringBytes + (record.collection?.byteCount ?? 0)
            batch.append(record)
            if batch.count == Self.batchRecordsMax || batchBytes >= Self.batchBytesMax { flush() }
        }

        // Only the next record shows whether a part is the last of its collection.
        var held: Record?

        func fail(_ error: ImportError, explanation: String? = nil) {
            flush()
            if let held { deliver(.withheld(line: held.line)) }
            deliver(.ended(error, explanation: explanation, bytesRead: bytesRead))
        }

        do {
            var isAtEnd = false
            while !isAtEnd, !isStopped.load(ordering: .acquiring) {
                let piece = try source.read()
                bytesRead += UInt64(piece.count)
                isAtEnd = piece.isEmpty
                if isAtEnd { reader.finish() } else { reader.feed(piece) }
                while let record = try reader.next() {
                    if var previous = held.take() {
                        previous.isContinued = record.collection?.number ?? 1 > 1
                        add(previous)
                    }
                    if let diversion, record.key == diversion.key { try diversion.store(record.value) }
                    if record.collection == nil { add(record) } else { held = record }
                    if isStopped.load(ordering: .acquiring) { return }
                }
                if isAtEnd, let last = held.take() { add(last) }
                // Deliver a partial batch, so that records from a slow pipe are not delayed.
                flush()
            }
            deliver(.ended(nil, bytesRead: bytesRead))
        } catch let error as RecordError {
            fail(.badRecord(error), explanation: reader.explanation)
        } catch {
            fail(.cannotRead("\(error)"))
        }
    }
}

extension DispatchSemaphore {
    /// Creates a semaphore that is safe to deallocate while permits are taken.
    ///
    /// A semaphore that starts with `init(value: permits)` would trap in that case.
    convenience init(permits: Int) {
        self.init(value: 0)
        for _ in 0..<permits { signal() }
    }
}
