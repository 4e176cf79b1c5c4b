import KVBase

/// Answers a sorted range or a read-only transaction that is too large for one read, with many reads at one revision.
///
/// A transaction first runs without its ranges, which selects the branches. A sorted range first reads only its keys,
/// and then their values in batches. The first pass keeps only the size of each answer, and the second repeats the reads.
package struct DividedRead: ResponseAssembly {
    private enum Item {
        case bytes([UInt8])
        /// The start of a nested message, whose length is known at the matching `closing`.
        case opening(field: UInt8)
        case closing
        case branches(EtcdTransaction)
        /// A range that a replica answers directly, in parts if it is in key order.
        case part(EtcdRange)
        case order(EtcdRange)
        /// Some keys of a sorted range.
        case values(ArraySlice<[UInt8]>, of: EtcdRange)

        init(_ range: EtcdRange) {
            let isDirect = range.isInKeyOrder || range.isKeysOnly || range.isCountOnly
            self = isDirect ? .part(range) : .order(range)
        }
    }

    /// So many of the longest keys still fit into one command.
    private static let batchCountMax = 512
    /// A larger batch of values is dropped and read again in smaller ones.
    private static let batchBytesMax = 4 * RangeRead.partBytes
    private static let wrongAnswer = DecodingError.invalid(offset: 0, what: "an answer that does not match its read")

    package private(set) var revision: Int64 = 0
    package private(set) var oldestNeeded: Int64?
    package private(set) var bytesLeft = 0
    package private(set) var keptBytes = 0
    /// The work of the first pass, with the next item last.
    private var planned: [Item]
    /// The message's items with their sizes; reversed for the second pass.
    private var measured: [(item: Item, bytes: Int)] = []
    private var openings: [(field: UInt8, index: Int, offset: Int)] = []
    private var batchCount = 1
    private var ready: [UInt8]?

    /// Returns nil if dividing cannot help the step, or if the step writes.
    package init?(_ step: EtcdStep) {
        switch step {
        case .transaction(let transaction) where !step.hasPut && !step.hasDelete: planned = [.branches(transaction)]
        case .range(let range):
            guard case .order = Item(range) else { return nil }
            planned = [.order(range)]
        default: return nil
        }
    }

    /// Only cuts a whole `RangeResponse` into pieces, and reads nothing.
    package init(cutting whole: EtcdResult) throws {
        (planned, revision, keptBytes) = ([], whole.revision, whole.message.count)
        try whole.message.withUnsafeBytes { bytes in
            var (fields, start, end) = (ProtobufReader(bytes), 0, 0)
            while let field = try fields.next() {
                // The fields after the last key stay together, because the JSON gateway expects them in the last piece.
                if field == 2, end - start >= RangeRead.partBytes {
                    note(.bytes([UInt8](bytes[start..<end])), bytes: end - start)
                    start = end
                }
                end = fields.offset
            }
            note(.bytes([UInt8](bytes[start..<end])), bytes: end - start)
        }
        measured.reverse()
    }

    package var isMeasured: Bool { planned.isEmpty }

    package var nextStep: EtcdStep? {
        switch planned.last ?? measured.last?.item {
        case .branches(let transaction): return Self.withoutRanges(.transaction(transaction))
        case .part(let range): return .range(range)
        case .order(var range):
            range.isKeysOnly = true
            return .range(range)
        case .values(let keys, let range):
            let reads = keys.prefix(isMeasured ? keys.count : batchCount).map { Self.read($0, like: range) }
            return .transaction(EtcdTransaction(if: [], then: reads.map(EtcdStep.range)))
        default: return nil
        }
    }

    package mutating func add(_ result: EtcdResult, _ counts: inout PageCounts, roomBytes: Int) throws {
        guard isMeasured else { return try measure(result, roomBytes) }
        guard let (item, bytes) = measured.popLast() else { return }
        ready = if case .values = item { try Self.pairs(in: result.message) } else { result.message }
        guard ready?.count == bytes else { throw Self.wrongAnswer }
    }

    package mutating func shrinkNextStep() -> Bool {
        guard case .values(let keys, _) = planned.last, min(keys.count, batchCount) > 1 else { return false }
        batchCount = 1
        return true
    }

    package mutating func takePiece() -> [UInt8]? {
        guard isMeasured else { return nil }
        while ready?.count ?? 0 < RangeRead.partBytes, case .bytes(let bytes) = measured.last?.item {
            if ready?.append(contentsOf: bytes) == nil { ready = bytes }
            measured.removeLast()
        }
        bytesLeft -= ready?.count ?? 0
        return ready.take()
    }

    // MARK: The first pass

    private mutating func measure(_ result: EtcdResult, _ roomBytes: Int) throws {
        if oldestNeeded == nil { (revision, oldestNeeded) = (result.revision, result.revision) }
        if result.message.count > Self.batchBytesMax, shrinkNextStep() { return }
        switch planned.removeLast() {
        case .branches(let transaction):
            let items = try result.message.withUnsafeBytes { try self.items(of: transaction, answer: $0) }
            planned += items.reversed()
        case .part(var range):
            note(.part(range), bytes: result.message.count)
            if !result.details.isEmpty, case let stop = try result.details.decoded(RangeStop.read), stop.isCut {
                range.resume(after: stop)
                planned.append(.part(range))
            }
        case .order(let range): try planValues(of: pinned(range), sorted: result.message, roomBytes)
        case .values(let keys, let range):
            let (batch, bytes) = (keys.prefix(batchCount), try Self.pairs(in: result.message).count)
            note(.values(batch, of: range), bytes: bytes)
            if batch.count < keys.count { planned.append(.values(keys.dropFirst(batch.count), of: range)) }
            let fitting = batch.count * RangeRead.partBytes / max(1, bytes)
            batchCount = max(1, min(fitting, 2 * batch.count, Self.batchCountMax))
        case .bytes, .opening, .closing: preconditionFailure("only a read gets an answer")
        }
        while measureWithoutRead() { planned.removeLast() }
        if isMeasured { measured.reverse() }
    }

    /// Measures the next item, unless it needs a read.
    private mutating func measureWithoutRead() -> Bool {
        switch planned.last {
        case .bytes(let bytes): note(.bytes(bytes), bytes: bytes.count)
        case .opening(let field):
            openings.append((field, measured.count, bytesLeft))
            note(.bytes([]), bytes: 0)
        case .closing:
            let (field, index, offset) = openings.removeLast()
            var start: [UInt8] = []
            start.append(field: field, length: bytesLeft - offset)
            measured[index] = (.bytes(start), start.count)
            bytesLeft += start.count
        default: return false
        }
        return true
    }

    private mutating func note(_ item: Item, bytes: Int) {
        measured.append((item, bytes))
        bytesLeft += bytes
    }

    private mutating func pinned(_ range: EtcdRange) -> EtcdRange {
        var range = range
        if range.revision <= 0 { range.revision = revision }
        oldestNeeded = min(oldestNeeded ?? .max, range.revision)
        return range
    }

    private mutating func planValues(of range: EtcdRange, sorted message: [UInt8], _ roomBytes: Int) throws {
        var (keys, ending): ([[UInt8]], [UInt8]) = ([], [])
        try message.withUnsafeBytes { bytes in
            var fields = ProtobufReader(bytes)
            while let field = try fields.next() {
                switch field {
                case 2: keys.append([UInt8](try Self.field(1, of: fields.message())))
                case 3, 4: ending.append(field: UInt8(field), try fields.number())
                default: break
                }
            }
        }
        // Unlike parts, the keys cannot be dropped, so all responses together may exceed their memory by one read.
        let bytes = keys.reduce(0) { $0 + $1.count + EtcdView.keyOverheadBytes }
        guard bytes - EtcdLimits.workBytesMax <= roomBytes else { throw EtcdRefusal.responseTooLarge }
        keptBytes += bytes
        planned.append(.bytes(ending))
        if !keys.isEmpty { planned.append(.values(keys[...], of: range)) }
    }

    /// The items of a `TxnResponse`, in the form that `StepRun` gives it.
    private mutating func items(of transaction: EtcdTransaction, answer: UnsafeRawBufferPointer) throws -> [Item] {
        var (fields, hasSucceeded, responses) = (ProtobufReader(answer), false, [UnsafeRawBufferPointer]())
        while let field = try fields.next() {
            if field == 2 { hasSucceeded = try fields.flag() }
            if field == 3 { responses.append(try fields.message()) }
        }
        let steps = hasSucceeded ? transaction.success : transaction.failure
        guard steps.count == responses.count else { throw Self.wrongAnswer }
        var flag: [UInt8] = []
        flag.append(field: 2, hasSucceeded)
        var all = [Item.bytes(flag)]
        for (step, response) in zip(steps, responses) {
            var (header, ending): ([UInt8], [UInt8]) = ([], [])
            all.append(.opening(field: 3))
            switch step {
            case .range(let range):
                header.append(field: 3, revision)
                all += [.opening(field: 1), Item(pinned(range))]
            case .transaction(let inner):
                all.append(.opening(field: 4))
                all += try items(of: inner, answer: Self.field(4, of: response))
            case .put, .delete: throw DecodingError.misplacedCommand
            }
            ending.append(field: 1, bytes: header)
            all += [.bytes(ending), .closing, .closing]
        }
        return all
    }

    // MARK: Requests and answers

    private static func read(_ key: [UInt8], like range: EtcdRange) -> EtcdRange {
        var read = EtcdRange(EtcdKeyRange(key))
        (read.revision, read.isSerializable) = (range.revision, range.isSerializable)
        return read
    }

    /// Replaces each range with a count of its first key, which fails for the same revisions.
    private static func withoutRanges(_ step: EtcdStep) -> EtcdStep {
        switch step {
        case .range(let range):
            var count = read(range.keys.key, like: range)
            count.isCountOnly = true
            return .range(count)
        case .transaction(var inner):
            (inner.success, inner.failure) = (inner.success.map(withoutRanges), inner.failure.map(withoutRanges))
            return .transaction(inner)
        case .put, .delete: return step
        }
    }

    /// Converts the answer to a batch of single keys to the fields `kvs` of one `RangeResponse`.
    private static func pairs(in message: [UInt8]) throws -> [UInt8] {
        try message.withUnsafeBytes { bytes in
            var (responses, pairs) = (ProtobufReader(bytes), [UInt8]())
            while try responses.find(3) {
                pairs.append(field: 2, bytes: try field(2, of: field(1, of: responses.message())))
            }
            return pairs
        }
    }

    private static func field(_ number: UInt64, of message: UnsafeRawBufferPointer) throws -> UnsafeRawBufferPointer {
        var fields = ProtobufReader(message)
        guard try fields.find(number) else { throw wrongAnswer }
        return try fields.message()
    }
}
