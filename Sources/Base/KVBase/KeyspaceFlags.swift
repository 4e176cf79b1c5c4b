/// The value of `notify-keyspace-events`: which changes to keys are published, and on which channels.
package struct KeyspaceFlags: OptionSet, Sendable, CustomStringConvertible {
    /// One bit for each character of `letters`; this value is part of the peer protocol.
    package let rawValue: UInt16

    /// Redis's flag letters, in bit order.
    ///
    /// `A` is shorthand for the first ten letters.
    package static let letters = "g$lshzxetdnKEm"
    /// Publishes the event's name on the key's channel.
    package static let keyspace = KeyspaceFlags(rawValue: 1 << 11)
    /// Publishes the key on the event's channel.
    package static let keyevent = KeyspaceFlags(rawValue: 1 << 12)
    package static let expired = KeyspaceFlags(rawValue: 1 << 6)
    package static let new = KeyspaceFlags(rawValue: 1 << 10)
    /// The event classes that the letter `A` enables.
    package static let usual = KeyspaceFlags(rawValue: 1 << 10 - 1)
    private static let classes = KeyspaceFlags(rawValue: 1 << 11 - 1)

    package init(rawValue: UInt16) { self.rawValue = rawValue }

    /// Parses Redis's letters; nil if one of them is unknown.
    package init?(letters text: String) {
        self = []
        for letter in text {
            if letter == "A" {
                formUnion(.usual)
            } else if let bit = Array(Self.letters).firstIndex(of: letter) {
                formUnion(KeyspaceFlags(rawValue: 1 << bit))
            } else {
                return nil
            }
        }
    }

    /// Whether anything is published, which requires at least one event class and one kind of channel.
    package var publishes: Bool { !isDisjoint(with: .classes) && !isDisjoint(with: [.keyspace, .keyevent]) }

    /// The letters as CONFIG GET shows them.
    package var description: String {
        let hasUsual = contains(.usual)
        let rest = hasUsual ? subtracting(.usual) : self
        let letters = Self.letters.enumerated().filter { rest.rawValue >> $0.offset & 1 == 1 }.map(\.element)
        return (hasUsual ? "A" : "") + String(letters)
    }
}
