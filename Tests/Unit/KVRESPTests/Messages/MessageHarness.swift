import KVAccess
import KVBase
import KVFakeService
import KVRequests
import KVService
import NIOCore
import NIOEmbedded
import Testing

@testable import KVRESP
@testable import KVRedisCommands

/// A `RESPHarness` client that returns replies as one line of words, omitting bulk string lengths.
struct WordClient {
    let harness: RESPHarness
    let channel: EmbeddedChannel

    /// Connects, and sends the commands.
    init(_ harness: RESPHarness, _ commands: String...) throws {
        self.harness = harness
        channel = try harness.connect()
        for command in commands { try #require(!(try ask(command)).hasPrefix("-"), "\(command)") }
    }

    /// Sends commands that are separated by semicolons, as one pipeline.
    @discardableResult
    func ask(_ commands: String) throws -> String {
        Self.words(try harness.send(commands.split(separator: ";").flatMap { encode(line: String($0)) }, on: channel))
    }

    func heard() throws -> String { Self.words(try harness.received(on: channel)) }

    var connection: RESPConnection {
        get throws { try channel.connection() }
    }

    private static func words(_ text: String) -> String {
        text.split(separator: "\r\n").filter { !$0.hasPrefix("$") || $0 == "$-1" }.joined(separator: " ")
    }
}

extension RESPHarness {
    var hub: MessageHub { service.hub }

    /// Reports events as a group's leader would.
    func report(_ event: KeyEvent, _ names: String..., in database: Database = .first, by writer: WordClient? = nil) {
        var events = KeyEvents()
        for name in names { database.stored(name.utf8).withUnsafeBytes { events.append(event, $0) } }
        guard let writer else { return hub.report(events) }
        hub.invalidate(after: [(events, try? writer.connection.session.writers(of: 0))])
    }
}

/// A server with the users `root` and `app`.
///
/// `app` may write keys that start with `app`, and read keys that start with `news`. Each password is the user's name
/// repeated twice.
struct GuardedHarness {
    private struct PlainHasher: PasswordHashing {
        func hash(_ password: [UInt8]) -> String? { String(decoding: password, as: UTF8.self) }
        func verify(_ password: [UInt8], against hash: String) -> Bool { self.hash(password) == hash }
    }

    let harness: RESPHarness
    private let control = AccessControl(isDemanded: true)

    init(role: ListenerRole = .standalone) throws {
        var state = AccessState()
        _ = state.apply(.bootstrap("root", hash: "rootroot", isRecovery: false))
        let grants = [AccessGrant(.all, prefix: Array("app".utf8)), AccessGrant(.read, prefix: Array("news".utf8))]
        _ = state.apply(.addUser("app", isAdministrator: false, passwordHash: "appapp", grants: grants))
        control.update(state)
        let authenticator = Authenticator(control, hasher: PlainHasher(), key: [1], now: { 0 }, pool: { $0() })
        harness = try RESPHarness(authenticator: authenticator) { $0.role = role }
    }

    func client(_ user: String) throws -> WordClient { try WordClient(harness, "AUTH \(user) \(user)\(user)") }

    func removeApp() { change(.removeUser("app")) }

    func change(_ command: AccessCommand) {
        var state = control.current
        _ = state.apply(command)
        control.update(state)
    }
}
