/// Writes one value whose elements arrive in parts, so that a refused part leaves the key as it was.
///
/// An existing key is replaced through a `StagedKey`. A new key is written in place, and deleted after a refusal. So is
/// an existing key if the user may not stage it. Let each call of `add` finish before the next.
package actor PartedLoad {
    private let key: [UInt8]
    private let client: KVClient
    private var staged: StagedKey?
    private var entries = LongStreamEntries()
    private var expiry = KeyExpiry.keep
    /// Whether some parts are stored, but not yet the last part.
    private var isIncomplete = false
    private var isWriting = false
    /// When the last of the staged elements expires, in milliseconds since 1970.
    private var lastsUntil: UInt64 = 0

    package init(key: [UInt8], _ client: KVClient) { (self.key, self.client) = (key, client) }

    private var mayBeEmpty: Bool { KeyExpiry.at(milliseconds: lastsUntil).mayHavePassed }

    /// Stores the next elements; after an error, the load cannot continue.
    package func add(
        _ elements: [ValueElement],
        of type: KeyType,
        expiresAt: UInt64,
        isLast: Bool
    ) async throws(ClientError) {
        if expiresAt != 0 { expiry = .at(milliseconds: expiresAt) }
        let parts = elements.isEmpty ? [[]] : LoadCommands.parts(of: entries.restating(elements, of: type))
        isWriting = true
        do throws(ClientError) {
            defer { isWriting = false }
            if !isIncomplete, !isLast || parts.count > 1, try await client.mayHave(key) {
                let candidate = StagedKey(importing: key)
                if try await candidate.isUsable(by: client) { staged = candidate }
            }
            for part in parts { try await write(part, of: type) }
            guard isLast else { return }
            if let staged { _ = try await staged.publish(expiry, mayBeEmpty: mayBeEmpty, by: client) }
            isIncomplete = false
        } catch {
            if case .rejected = error { try await discard() }
            throw error
        }
    }

    /// Deletes the parts of an incomplete value, unless a write is in flight that could follow the deletion.
    package func discard() async throws(ClientError) {
        guard isIncomplete, !isWriting else { return }
        try await client.delete(staged?.name ?? key)
        isIncomplete = false
    }

    private func write(_ part: ArraySlice<ValueElement>, of type: KeyType) async throws(ClientError) {
        if let staged {
            let step = staged.adding(LoadCommands(key: staged.name, type: type).adding(part), isFirst: !isIncomplete)
            let replies = try await client.write(transaction: step, key: staged.name)
            guard mayBeEmpty || replies.first == .integer(1) else { throw StagedKey.loss }
            lastsUntil = part.reduce(lastsUntil) { max($0, $1.expiresAt == 0 ? .max : $1.expiresAt) }
        } else {
            // Every part sets the expiry. Otherwise, a key that expires between two parts would come back without one.
            let mode: LoadMode = isIncomplete ? .extend : .replace
            try await client.load(key, type: type, elements: Array(part), mode: mode, expiry: expiry)
        }
        isIncomplete = true
    }
}
