import KVBase
package import KVCollections
package import KVRequests

/// An in-memory keyspace on which the collection engine runs commands one at a time.
package final class MemoryKeyspace: CollectionRows {
    package var keys: [[UInt8]: KeyRow] = [:]
    package var pages: [PageKey: [UInt8]] = [:]
    package var context = CommandContext(time: 1_000_000)
    package var packedElementsMax: Int
    /// If false, requests have the form in which releases below feature level 14 logged them.
    package var trimsInPlace = false
    /// The outcome of the last command.
    package private(set) var last: CommandOutcome?

    /// With `hasTinyPages`, a few dozen elements already make a deep tree.
    package init(packedElementsMax: Int = CollectionLimits.packedElementsMax, hasTinyPages: Bool = false) {
        self.packedElementsMax = packedElementsMax
        if hasTinyPages { (context.pageLimits.leafBytesMax, context.pageLimits.branchBytesMax) = (48, 40) }
    }

    package func row(of key: Bytes) -> KeyRow? {
        keys[Array(key)].flatMap { $0.isExpired(at: context.time) ? nil : $0 }
    }

    package func page(_ key: PageKey) -> [UInt8]? { pages[key] }

    package func advance(milliseconds: UInt64) {
        context.time += milliseconds
        context.wallTime = context.time
    }

    /// Runs a command, and joins the parts of its reply.
    ///
    /// - Throws: the command's refusal, or whatever the engine throws.
    @discardableResult
    package func run(_ command: CollectionCommand, _ arguments: [[UInt8]]) throws -> CollectionResult {
        var batch = RequestBatch()
        batch.collection(command, arguments, tag: 0, seed: context.secret, packedElementsMax: packedElementsMax)
        var encoded = batch.bytes
        if !trimsInPlace { encoded[1] &= ~RequestFlags.trimsInPlace.rawValue }
        var outcome = try encoded.withUnsafeBytes { bytes in
            let request = try Request(bytes)
            guard case .collection(let collection) = request.body else { preconditionFailure("another request") }
            return try CollectionEngine.run(collection, in: request.slot, on: self, context)
        }
        last = outcome
        context.secret &+= 1
        context.revision += max(outcome.changes.idsUsed, UInt64(outcome.changes.keys.count))
        for (key, row) in outcome.changes.keys { keys[Array(key)] = row }
        for change in outcome.changes.pages { pages[change.key] = change.page }
        var tokens = try outcome.result.get()
        while let rest = outcome.rest {
            outcome = try CollectionEngine.resume(rest, on: self, context)
            tokens += try outcome.result.get()
        }
        return try CollectionResult(OwnedReply(.result, value: tokens))
    }

    @discardableResult
    package func run(_ command: CollectionCommand, words: [String]) throws -> CollectionResult {
        try run(command, words.map { Array($0.utf8) })
    }

    /// Previews the row and the reply that `PackedEdit` produces for a command, without storing anything.
    ///
    /// Returns nil if `PackedEdit` cannot handle the command.
    package func shortcut(
        _ command: CollectionCommand,
        _ arguments: [[UInt8]]
    ) throws -> (row: [UInt8]?, kind: ValueKind?, result: CollectionResult)? {
        var batch = RequestBatch()
        batch.collection(command, arguments, tag: 0, packedElementsMax: packedElementsMax)
        let row = row(of: arguments[0][...])
        return try batch.bytes.withUnsafeBytes { request in
            guard case .collection(let collection) = try Request(request).body else { return nil }
            return try (row?.bytes ?? []).withUnsafeBytes { bytes in
                let old = row.map { ($0.kind, bytes) }
                let added: (any PackedEdit)? = PackedAddition(collection, on: old)
                guard let edit = added ?? PackedRemoval(collection, on: old) else { return nil }
                var (made, tokens) = ([UInt8](repeating: 0, count: edit.size), [UInt8]())
                made.withUnsafeMutableBytes { edit.write(to: $0) }
                tokens.append(token: edit.reply)
                let result = try CollectionResult(OwnedReply(.result, value: tokens))
                return made.isEmpty ? (nil, nil, result) : (made, ValueKind(edit.type), result)
            }
        }
    }

    /// Verifies every collection, and checks that no collection has leaked pages.
    package func verify() throws {
        for (key, row) in keys where row.kind.type != .string {
            let used = try CollectionEngine.verify(row, of: key[...], on: self)
            let stored = pages.keys.count { $0.id == row.collectionID }
            guard stored == used.count else {
                throw DecodingError.invalid(offset: 0, what: "\(stored) pages, of which \(used.count) are in use")
            }
        }
    }
}
