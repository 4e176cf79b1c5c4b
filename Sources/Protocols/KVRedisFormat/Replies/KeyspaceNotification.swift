/// A message by which Redis announces that a key has changed.
package struct KeyspaceNotification: Equatable, Sendable {
    package static let eventPattern = "__keyevent@*__:*"
    package static let keyPattern = "__keyspace@*__:*"

    package let database: UInt64
    package let key: [UInt8]

    /// Parses a published message; nil if it does not announce a change.
    package init?(channel: [UInt8], message: [UInt8]) {
        // The channel is __keyevent@DATABASE__:EVENT with the key as message, or __keyspace@DATABASE__:KEY with the event.
        let namesEvent = channel.starts(with: "__keyevent@".utf8)
        guard namesEvent || channel.starts(with: "__keyspace@".utf8) else { return nil }
        let rest = channel.dropFirst("__keyevent@".utf8.count)
        let digits = rest.prefix { $0 != UInt8(ascii: "_") }
        guard let database = UInt64(String(decoding: digits, as: UTF8.self)),
            rest.dropFirst(digits.count).starts(with: "__:".utf8)
        else { return nil }
        let tail = Array(rest.dropFirst(digits.count + 3))
        // Ignore `keymiss`, which Redis sends when an absent key is read. A subscriber that reacted by reading the key
        // would cause the same event again, in an endless loop.
        guard !(namesEvent ? tail : message).elementsEqual("keymiss".utf8) else { return nil }
        (self.database, key) = (database, namesEvent ? message : tail)
    }

    /// The channel pattern that receives every change, given the value of `notify-keyspace-events`.
    ///
    /// It is nil if some changes cause no notification under that setting.
    package static func pattern(setting: String) -> String? {
        guard setting.contains("A") || "g$lshzxet".allSatisfy({ setting.contains($0) }) else { return nil }
        return setting.contains("E") ? eventPattern : setting.contains("K") ? keyPattern : nil
    }
}
