/// Writes the Redis commands for YCSB's records, with the layout of YCSB's own Redis binding.
///
/// A record is a hash of ten fields. The sorted set `_indices` holds the keys of all records, for scans.
struct RecordCommands {
    static let fieldCount: UInt64 = 10
    static let fieldBytes = 100

    private let values: ValuePool
    private var random: SplitMix

    init(seed: UInt64) {
        // YCSB's values are random. Use a large pool, so that values in one storage block rarely overlap and compress
        // no better than YCSB's.
        values = ValuePool(offsetCount: 1 << 20, valueBytesMax: Self.fieldBytes, seed: seed)
        random = SplitMix(seed: seed)
    }

    func appendRead(_ record: UInt64, to queue: ByteQueue) {
        queue.append("*2\r\n$7\r\nHGETALL\r\n")
        appendKey(record, to: queue)
    }

    func appendRead(key: UnsafeRawBufferPointer, to queue: ByteQueue) {
        queue.append("*2\r\n$7\r\nHGETALL\r\n")
        queue.append(word: key)
    }

    /// Writes one field, chosen at random.
    mutating func appendUpdate(_ record: UInt64, to queue: ByteQueue) {
        queue.append("*4\r\n$4\r\nHSET\r\n")
        appendKey(record, to: queue)
        appendField(random.next() % Self.fieldCount, to: queue)
    }

    /// Writes two commands: one for the record and one for the index.
    mutating func appendInsert(_ record: UInt64, to queue: ByteQueue) {
        queue.append("*22\r\n$4\r\nHSET\r\n")
        appendKey(record, to: queue)
        for field in 0..<Self.fieldCount { appendField(field, to: queue) }
        queue.append("*4\r\n$4\r\nZADD\r\n$8\r\n_indices\r\n")
        appendNumber(score(record), to: queue)
        appendKey(record, to: queue)
    }

    /// Asks the index for up to `count` keys, starting with the key of `record`.
    func appendKeyRange(from record: UInt64, count: UInt64, to queue: ByteQueue) {
        queue.append("*7\r\n$13\r\nZRANGEBYSCORE\r\n$8\r\n_indices\r\n")
        appendNumber(score(record), to: queue)
        queue.append("$4\r\n+inf\r\n$5\r\nLIMIT\r\n$1\r\n0\r\n")
        appendNumber(count, to: queue)
    }

    /// A record's score in the index: the upper 53 bits of its hash, which a double holds exactly.
    private func score(_ record: UInt64) -> UInt64 { ycsbHash(record) >> 11 }

    private func appendKey(_ record: UInt64, to queue: ByteQueue) {
        appendNumber(ycsbHash(record), prefix: "user", to: queue)
    }

    private mutating func appendField(_ field: UInt64, to queue: ByteQueue) {
        appendNumber(field, prefix: "field", to: queue)
        values.append(count: Self.fieldBytes, random: random.next(), to: queue)
    }

    private func appendNumber(_ number: UInt64, prefix: StaticString = "", to queue: ByteQueue) {
        queue.append("$")
        queue.append(decimal: UInt64(prefix.utf8CodeUnitCount + decimalDigits(number)))
        queue.append("\r\n")
        queue.append(prefix)
        queue.append(decimal: number)
        queue.append("\r\n")
    }
}
