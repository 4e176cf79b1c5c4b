import KVBase
import KVRequests

/// The channels of keyspace notifications.
package enum KeyspaceChannel {
    /// The common prefix of all notification channels.
    package static let stem = Array("__key".utf8)
    private static let keyspace = Array("__keyspace@".utf8)
    private static let keyevent = Array("__keyevent@".utf8)
    private static let separator = Array("__:".utf8)

    /// The name and class of each event that Redis has.
    private static let events: [KeyEvent: (name: [UInt8], flag: KeyspaceFlags)] = KeyEvent.allCases.reduce(into: [:]) {
        events,
        event in
        guard let flag = event.eventClass.flatMap({ KeyspaceFlags(letters: String($0)) }) else { return }
        events[event] = (Array(event.name.utf8), flag)
    }

    private static let eventsByName = Dictionary(events.map { ($1.name, $0) }) { first, _ in first }

    /// Visits the notifications that the flags enable for one event.
    static func notifications(
        of event: KeyEvent,
        _ key: UnsafeRawBufferPointer,
        _ flags: KeyspaceFlags,
        _ body: (_ channel: [UInt8], _ message: [UInt8]) -> Void
    ) {
        guard let (eventName, flag) = events[event], flags.contains(flag) else { return }
        let middle = Array(String(Database(of: key).number).utf8) + separator
        let name = Array(Database.name(of: key))
        if flags.contains(.keyspace) { body(keyspace + middle + name, eventName) }
        if flags.contains(.keyevent) { body(keyevent + middle + eventName, name) }
    }

    /// Returns the name that a subscriber must have permission to read in order to receive a message.
    ///
    /// For a keyspace notification, this is the affected key; for other messages, it is the channel name. A
    /// `__keyevent@` channel carries the key in `message`, so the result is nil if `message` is nil.
    package static func subject(
        of channel: UnsafeRawBufferPointer,
        message: UnsafeRawBufferPointer?
    ) -> UnsafeRawBufferPointer? {
        guard let (isKeyspace, name) = parts(of: channel) else { return channel }
        return isKeyspace ? name : message
    }

    /// The event that a message reports, and the key's name; nil if the message is not a notification.
    static func event(
        on channel: UnsafeRawBufferPointer,
        message: UnsafeRawBufferPointer
    ) -> (KeyEvent, key: UnsafeRawBufferPointer)? {
        guard let (isKeyspace, name) = parts(of: channel) else { return nil }
        return eventsByName[Array(isKeyspace ? message : name)].map { ($0, isKeyspace ? name : message) }
    }

    /// Splits a notification's channel; `name` is the key in a `__keyspace@` channel, and otherwise the event.
    private static func parts(of channel: UnsafeRawBufferPointer) -> (isKeyspace: Bool, name: UnsafeRawBufferPointer)? {
        let isKeyspace = channel.starts(with: keyspace)
        guard isKeyspace || channel.starts(with: keyevent) else { return nil }
        let rest = channel.dropFirst(keyspace.count).drop { $0 >= UInt8(ascii: "0") && $0 <= UInt8(ascii: "9") }
        guard rest.starts(with: separator) else { return nil }
        return (isKeyspace, UnsafeRawBufferPointer(rebasing: rest.dropFirst(separator.count)))
    }
}
