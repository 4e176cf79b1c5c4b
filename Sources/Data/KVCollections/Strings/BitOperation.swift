import KVBase
import KVRequests

/// Runs BITOP, reading only the stored pages of its sources.
struct BitOperation {
    private let run: CommandRun
    private let result: StoredString

    init(_ run: CommandRun) { (self.run, result) = (run, StoredString(run.arguments[1], run.workspace)) }

    func combine() throws {
        let name = run.arguments[0]
        guard ["AND", "OR", "XOR", "NOT"].contains(where: name.matches) else { throw ServiceError.syntax }
        guard !name.matches("NOT") || run.arguments.count == 3 else {
            throw ServiceError.refused("BITOP NOT must be called with a single source key.")
        }
        let first = try open(run.arguments[2])
        var others = run.arguments.dropFirst(3)
        if name.matches("NOT") {
            try invert(first)
        } else if name.matches("AND"), first.pageSize != nil, let key = others.popFirst() {
            // Start from the sparser source, so that no page is copied only to be cleared.
            let second = try open(key)
            if second.storedBytes < first.storedBytes {
                try intersect(second, first)
            } else {
                try intersect(first, second)
            }
        } else {
            try merge(first, by: |)
        }
        for key in others {
            let other = try open(key)
            if result.pageSize == nil { try run.workspace.spend(result.length) }
            if name.matches("AND") {
                try intersect(result, other)
            } else if name.matches("OR") {
                try merge(other, by: |)
            } else {
                try merge(other, by: ^)
            }
        }
        run.reply(result.length)
        if result.length > 0 {
            try result.save()
        } else if try run.workspace.row(of: result.key) != nil {
            run.workspace.set(result.key, to: nil)
        }
    }

    /// Opens a source, and extends the result to its length.
    private func open(_ key: Bytes) throws -> StoredString {
        let source = try run.openString(key) ?? StoredString(key, run.workspace)
        // The request may come from a node that does not know yet that strings can have pages.
        if source.pageSize != nil, run.workspace.context.strings == nil { try result.spread(.widest) }
        try result.reach(source.length, slack: BitField.bytesMax)
        return source
    }

    /// Applies an operation that leaves the result as it is wherever the source has zeros.
    @inline(__always)
    private func merge(_ source: StoredString, by operation: (UInt8, UInt8) -> UInt8) throws {
        try source.visit(0..<source.length) { offset, bytes in
            try store(bytes, try result.read(offset..<offset + bytes.count), at: offset, by: operation)
            return true
        }
    }

    /// Stores the AND of two strings wherever the first one has stored bytes.
    private func intersect(_ first: StoredString, _ second: StoredString) throws {
        try first.visit(0..<first.length) { offset, bytes in
            try store(bytes, try second.read(offset..<offset + bytes.count), at: offset, by: &)
            return true
        }
    }

    private func invert(_ source: StoredString) throws {
        let step = result.pageSize?.bytes ?? max(1, source.length)
        for offset in stride(from: 0, to: source.length, by: step) {
            let inverse = try source.read(offset..<min(source.length, offset + step)).map { ~$0 }
            try inverse.withUnsafeBytes { try result.write($0, at: offset) }
        }
    }

    @inline(__always)
    private func store(
        _ left: BytesView,
        _ right: consuming [UInt8],
        at offset: Int,
        by operation: (UInt8, UInt8) -> UInt8
    ) throws {
        var combined = right
        try combined.withUnsafeMutableBytes { bytes in
            for index in 0..<bytes.count { bytes[index] = operation(left[index], bytes[index]) }
            try result.write(BytesView(bytes), at: offset)
        }
    }
}
