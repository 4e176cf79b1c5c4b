import KVBase

extension KVClient {
    /// Writes a value of any type from its elements, over the Redis protocol.
    ///
    /// A replacement is atomic up to 5,000 elements and 1 MiB. Larger values are sent in parts, each of which takes
    /// effect once. Other clients can then see the value grow, and an error leaves the earlier parts stored. Replacing
    /// a value with no elements deletes the key. A string has exactly one element, and is always replaced atomically.
    /// It may be longer than the default limit of 128 MiB if it is mostly zeros, as a bitmap often is.
    /// - Throws: `ClientError`; `isWrongType` is true if the key to extend holds another type.
    public func load(
        _ key: [UInt8],
        type: KeyType,
        elements: [ValueElement],
        mode: LoadMode = .replace,
        expiry: KeyExpiry = .keep
    ) async throws(ClientError) {
        guard type != .string || (elements.count == 1 && mode == .replace) else {
            throw .invalidArgument("a string is loaded from exactly one element, with the mode replace")
        }
        guard !type.traits.hasScores || !elements.contains(where: \.score.isNaN) else { throw .scoreIsNaN }
        if case .after(let life) = expiry, life.milliseconds <= 0 { throw .timeToLiveTooShort(life) }
        let commands = LoadCommands(key: key, type: type)
        guard type != .string else {
            let string = elements[0].member
            guard string.count <= SparseString.lengthMax else { throw .stringTooLong(string.count) }
            try await store(StringLoad(key: key, string, expiry: expiry))
            return
        }
        var entries = LongStreamEntries()
        var parts = LoadCommands.parts(of: entries.restating(elements, of: type))[...]
        if mode == .replace {
            let first = parts.popFirst() ?? []
            try await write(atomically: commands.replacing(with: first) + commands.expiring(expiry), key: key)
            guard !parts.isEmpty else { return }
        }
        for part in parts { try await write(atomically: commands.adding(part), key: key) }
        // Set the expiry in a separate request, because inside EXEC it would apply even to a key of the wrong type. If
        // the expiry time passed during the load, this also deletes the parts that were written afterwards.
        for command in commands.expiring(expiry) { _ = try await write(command, key: key) }
    }

    /// Writes a string atomically; returns false if an existing key was kept.
    @discardableResult
    package func store(_ load: StringLoad) async throws(ClientError) -> Bool {
        if load.length > Limits.stringBytesMax { return try await store(overlong: load) }
        do { return try await store(load.command, key: load.key) } catch {
            guard case .rejected(let code, let message) = error, let commands = load.alternative(after: code, message)
            else { throw error }
            guard commands.count > 1 else {
                do { return try await store(commands[0], key: load.key) } catch let second {
                    // A user without RESTORE has met a limit, which concerns only this key.
                    if case .rejected("NOPERM", _) = second { throw code == "NOPERM" ? second : error }
                    throw second
                }
            }
            // A low limit counts zeros too, and stops the transaction halfway on a node of an earlier release.
            let staged = StagedKey(importing: load.key)
            if try await staged.isUsable(by: self) {
                let step = staged.adding(load.staged(as: staged).commandsWithoutRestore, isFirst: true)
                return try await complete(load, as: staged, with: step, continues: false)
            }
            if let limit = await stringLimit() {
                guard limit >= Limits.stringBytesDefault else { throw error }
            } else if try await mayHave(load.key) {
                throw error
            }
            try await write(atomically: commands, key: load.key)
            return true
        }
    }

    /// Only BITFIELD writes past 512 MiB, so it adds the last bytes in a second step.
    private func store(overlong load: StringLoad) async throws(ClientError) -> Bool {
        let staged = StagedKey(importing: load.key)
        guard let (head, tail) = load.staged(as: staged).splitAtHighestOffset() else {
            throw .rejected(code: "ERR", message: "no command writes this string of over 512 MiB; split the value")
        }
        try await store(head)
        return try await complete(load, as: staged, with: staged.adding([tail], isFirst: false), continues: true)
    }

    private func complete(
        _ load: StringLoad,
        as staged: StagedKey,
        with step: [LoadCommands.Command],
        continues: Bool
    ) async throws(ClientError) -> Bool {
        do throws(ClientError) {
            let replies = try await write(transaction: step, key: staged.name)
            guard !continues || replies.first == .integer(1) else { throw StagedKey.loss }
            return try await staged.publish(load.expiry, replaces: load.replaces, by: self)
        } catch {
            // If the cluster cannot delete the temporary key now, the key expires.
            if case .rejected = error { _ = try? await delete(staged.name) }
            throw error
        }
    }

    /// Whether the key exists, or the cluster refuses to tell.
    func mayHave(_ key: [UInt8]) async throws(ClientError) -> Bool {
        do { return try await execute([Array("EXISTS".utf8), key], .read, key: key) != .integer(0) } catch {
            guard case .rejected = error else { throw error }
            return true
        }
    }

    private func store(_ command: LoadCommands.Command, key: [UInt8]) async throws(ClientError) -> Bool {
        do { return try await write(command, key: key) != .null } catch {
            guard case .rejected("BUSYKEY", _) = error else { throw error }
            return false
        }
    }

    /// Returns nil if the node does not tell, for example because the user may not run CONFIG.
    private func stringLimit() async -> Int? {
        let reply = try? await execute(["CONFIG", "GET", "proto-max-bulk-len"].map { Array($0.utf8) }, isRead: true)
        guard case .array(let pair) = reply, let digits = pair.last?.bytes else { return nil }
        return Int(String(decoding: digits, as: UTF8.self))
    }
}

extension ClientError {
    /// Whether the request failed because the key holds a different type; nothing was changed.
    public var isWrongType: Bool {
        switch self {
        case .rejected(let code, _): code == "WRONGTYPE"
        case .httpStatus(409, let message): message.hasPrefix("wrong_type")
        default: false
        }
    }

    static let scoreIsNaN = ClientError.invalidArgument("a score must be a number or infinite, not NaN")

    static func stringTooLong(_ count: Int) -> ClientError {
        .invalidArgument(
            "the value has \(count) bytes, but no cluster stores a string of over 512 MiB; split the value"
        )
    }

    static func timeToLiveTooShort(_ life: Duration) -> ClientError {
        .invalidArgument("the time to live must be at least 1 ms, not \(life)")
    }
}
