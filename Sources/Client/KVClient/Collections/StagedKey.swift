import KVBase

/// A temporary key, under which a value is built in several steps and then renamed.
///
/// The temporary key has the slot of the real key, so the rename is atomic and takes constant time. Each transaction
/// leaves that key with an expiry or removes it, so it never outlasts a killed tool for long.
package struct StagedKey: Sendable {
    static let life = Duration.seconds(3_600)
    /// The refusal of `publishing` if the temporary key is gone.
    package static let absence = ClientError.rejected(code: "ERR", message: "no such key")
    static let loss = ClientError.rejected(
        code: "ERR",
        message: "the incomplete copy was evicted or deleted; make room for both the old and the new value"
    )

    private let key: [UInt8]
    /// The stored temporary key.
    package let name: [UInt8]

    /// Searches for a name in the key's slot, because a hash tag cannot hold a key that has a brace.
    /// - Precondition: `start` has no hash tag, or that of the key.
    package init(for key: [UInt8], startingWith start: [UInt8]) {
        var (name, number, slot) = (start + [0, 0, 0, 0, 0, 0], 0, Slot(key: key))
        repeat {
            // The letters from @ to O differ in four bits, so six of them reach every value of the linear CRC16.
            for place in 0..<6 { name[start.count + place] = 0x40 | UInt8(number >> (4 * place) & 15) }
            number += 1
        } while Slot(key: name) != slot
        (self.key, self.name) = (key, name)
    }

    /// The name starts like the key, so that a permission for a prefix covers both.
    init(importing key: [UInt8]) {
        let mark = ":kvctl-import:\(String(UInt64.random(in: 0 ... .max), radix: 16)):"
        self.init(for: key, startingWith: Array(key.prefix(256)) + mark.utf8)
    }

    /// The transaction of one step; after the first step, its first reply says whether the temporary key exists.
    package func adding(_ commands: [LoadCommands.Command], isFirst: Bool) -> [LoadCommands.Command] {
        [command(isFirst ? "DEL" : "EXISTS")] + commands + expiring(.after(Self.life))
    }

    /// The transaction that gives the value its own expiry and name; its second reply is 0 if the key is kept.
    package func publishing(_ expiry: KeyExpiry, replaces: Bool) -> [LoadCommands.Command] {
        (expiry == .keep ? [command("PERSIST")] : expiring(expiry))
            + [command(replaces ? "RENAME" : "RENAMENX") + [key], command("DEL")]
    }

    /// Whether the user's permissions and the limit on keys allow all steps; changes nothing.
    func isUsable(by client: KVClient) async throws(ClientError) -> Bool {
        let steps = adding([], isFirst: false) + publishing(.keep, replaces: true)
        do { try await client.write(atomically: steps, key: name) } catch {
            guard case .rejected(let code, _) = error, ["NOPERM", "ERR", "EXECABORT"].contains(code) else {
                throw error
            }
            return error == Self.absence
        }
        return true
    }

    /// Renames the value, and returns false if an existing key was kept.
    ///
    /// If the value has expired, or is gone and `mayBeEmpty`, the key that it replaces is deleted.
    func publish(
        _ expiry: KeyExpiry,
        replaces: Bool = true,
        mayBeEmpty: Bool = false,
        by client: KVClient
    ) async throws(ClientError) -> Bool {
        do {
            let replies = try await client.write(transaction: publishing(expiry, replaces: replaces), key: name)
            return replies.dropFirst().first != .integer(0)
        } catch {
            guard error == Self.absence else { throw error }
            guard mayBeEmpty || expiry.mayHavePassed else { throw Self.loss }
            if replaces { try await client.delete(key) }
            return true
        }
    }

    private func expiring(_ expiry: KeyExpiry) -> [LoadCommands.Command] {
        LoadCommands(key: name, type: .string).expiring(expiry)
    }

    private func command(_ verb: String) -> LoadCommands.Command { [Array(verb.utf8), name] }
}
