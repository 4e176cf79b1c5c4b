import HTTPTypes
import KVAccess
import KVBase
import KVRequests
import KVService
import KVTestSupport
import Synchronization
import Testing

@testable import KVAdminHTTP
@testable import KVHTTP

/// Connects the logins of several nodes, which share a clock.
private final class Network: Sendable {
    let handlers = Mutex<[UInt64: ClusterService.Handler]>([:])
    let cutOff = Mutex<Set<UInt64>>([])
    let now = Atomic<UInt64>(1_000_000)
    let callCount = Atomic(0)

    func start(_ node: UInt64) -> ConsoleLogins {
        ConsoleLogins(Link(node, self)) { self.now.load(ordering: .relaxed) }
    }

    func wait(_ milliseconds: UInt64) { now.add(milliseconds, ordering: .relaxed) }

    private final class Link: ClusterService {
        let node: UInt64
        let network: Network

        init(_ node: UInt64, _ network: Network) { (self.node, self.network) = (node, network) }

        func serve(_ service: String, with handler: @escaping Handler) {
            network.handlers.withLock { $0[node] = handler }
        }

        func callAll(
            _ service: String,
            _ question: [UInt8],
            completion: @escaping @Sendable ([NodeID: Result<[UInt8], ServiceError>]) -> Void
        ) {
            network.callCount.add(1, ordering: .relaxed)
            let answers = Mutex<[NodeID: Result<[UInt8], ServiceError>]>([:])
            for (id, handler) in network.handlers.withLock({ $0 })
            where network.cutOff.withLock({ $0.isDisjoint(with: [id, node]) }) {
                handler(question, NodeID(node)) { answer in answers.withLock { $0[NodeID(id)] = answer } }
            }
            completion(answers.withLock { $0 })
        }

        func call(_ service: String, on node: NodeID, _ question: [UInt8], completion: @escaping Completion) {
            Issue.record("logins call all nodes")
        }

        func observe(record name: String, _ observer: @escaping @Sendable ([UInt8]) -> Void) {
            Issue.record("logins use no record")
        }

        func change(
            record name: String,
            _ edit: @escaping @Sendable ([UInt8]) throws -> [UInt8],
            completion: @escaping @Sendable (ServiceError?) -> Void
        ) { Issue.record("a record would raise the feature level") }
    }
}

struct ConsoleLoginTests {
    private static let user = Principal("app", credentialVersion: 7)
    private let network = Network()

    @Test func `a login works on every node, also after a restart, until it expires`() async {
        let (first, second) = (network.start(1), network.start(2))
        let secret = await first.begin(as: Self.user)
        #expect(await second.user(of: secret) == Self.user)
        let restarted = network.start(1)
        #expect(await restarted.user(of: secret) == Self.user)
        network.wait(ConsoleLogins.lifeMilliseconds)
        #expect(await second.user(of: secret) == nil)
    }

    @Test func `a node that missed the logout does not bring the login back`() async {
        let (first, second) = (network.start(1), network.start(2))
        let secret = await first.begin(as: Self.user)
        network.cutOff.withLock { $0 = [2] }
        await first.end(secret)
        network.cutOff.withLock { $0 = [] }
        #expect(await second.user(of: secret) == nil)
        #expect(await first.user(of: secret) == nil)
    }

    @Test func `unknown cookies cause one call a second`() async {
        let logins = network.start(1)
        for guess in 0..<50 { #expect(await logins.user(of: "\(guess)") == nil) }
        let callCount = network.callCount.load(ordering: .relaxed)
        #expect(callCount == 1)
    }

    @Test func `a user's further logins evict only that user's oldest, and the table is bounded`() throws {
        func login(_ user: String, _ number: Int) -> ([UInt8], LoginTable.Login) {
            (
                Array("\(user) \(number)".utf8),
                LoginTable.Login(user: user, credentialVersion: 1, expiresAt: UInt64(number))
            )
        }
        var table = LoginTable()
        table.merge(
            LoginTable(Dictionary(uniqueKeysWithValues: [login("a", 1)] + (2...40).map { login("b", $0) })),
            now: 0
        )
        #expect(table.logins.values.map(\.expiresAt).sorted() == [1] + Array(25...40))
        #expect(try LoginTable(decoding: table.encoded) == table)
        table.merge(LoginTable(Dictionary(uniqueKeysWithValues: (1...600).map { login("\($0)", $0) })), now: 0)
        #expect(table.logins.count == LoginTable.countMax)
    }

    /// Logs in as `app`, and passes the console's headers and a function that changes the users.
    private func loggedIn(
        after preparation: AccessCommand? = nil,
        _ body: @escaping @Sendable (HTTPHarness, HTTPFields, @Sendable (AccessCommand) -> Void) async throws -> Void
    ) async throws {
        let control = AccessControl(isDemanded: true)
        let change: @Sendable (AccessCommand) -> Void = { command in
            var state = control.current
            _ = state.apply(command)
            control.update(state)
        }
        change(.bootstrap("root", hash: "rootroot", isRecovery: false))
        change(.addUser("app", isAdministrator: false, passwordHash: "password", grants: []))
        if let preparation { change(preparation) }
        let authenticator = Authenticator(control, hasher: PlainHasher(), key: [1], now: { 0 }, pool: { $0() })
        try await HTTPHarness.run(authenticator: authenticator) { http async throws in
            let basic = "Basic " + Base64.encode(Array("app:password".utf8))
            let answer = try await http.send(.post, "/v1/login", [.authorization: basic])
            let parts = try #require(answer.headers[.setCookie]).split(separator: "; ")
            #expect(parts.dropFirst() == ["Max-Age=43200", "Path=/", "HttpOnly", "SameSite=Strict"])
            try await body(http, [.cookie: "other=1; \(parts[0])", .kvConsole: "1"], change)
        }
    }

    @Test func `a cookie has its user's present permissions, and ends with the logout`() async throws {
        try await loggedIn { http, headers, change async throws in
            #expect(try await http.send(.get, "/v1/kv/a", headers).status == 403)
            change(.grant("app", [AccessGrant(.all, prefix: [])]))
            #expect(try await http.send(.get, "/v1/kv/a", headers).status == 404)
            #expect(try await http.send(.post, "/v1/login", headers).status == 401)
            #expect(
                try await http.send(.delete, "/v1/login", headers).headers[.setCookie]?.contains("Max-Age=0") == true
            )
            #expect(try await http.send(.get, "/v1/kv/a", headers).status == 401)
        }
    }

    @Test(arguments: [AccessCommand.setPassword("app", hash: "another1"), .removeUser("app")])
    func `a cookie ends with its password or its user`(command: AccessCommand) async throws {
        try await loggedIn { http, headers, change async throws in
            #expect(try await http.send(.get, "/v1/browse", headers).status == 200)
            change(command)
            change(.addUser("app", isAdministrator: false, passwordHash: "password", grants: []))
            #expect(try await http.send(.get, "/v1/browse", headers).status == 401)
        }
    }

    @Test(arguments: [
        (">password", "resetpass >other", false), (">password >other", "<password", false), ("nopass", ">other", false),
        (">password >other", "<other >third", true), (">password", "reset on >password", true),
    ])
    func `a cookie lasts as long as ACL rules keep its password`(
        _ first: String,
        _ second: String,
        _ lasts: Bool
    ) async throws {
        let commands = try ["resetpass \(first)", second].map { rules in
            let edit = try UserEdit.parse("app", text: Array(rules.utf8), CommandCatalog())
            return AccessCommand.setUsers([edit], isLoginDemanded: true)
        }
        try await loggedIn(after: commands[0]) { http, headers, change async throws in
            #expect(try await http.send(.get, "/status", headers).status == 200)
            change(commands[1])
            #expect(try await http.send(.get, "/status", headers).status == (lasts ? 200 : 401))
        }
    }

    @Test func `a cookie counts only in the console's own requests`() async throws {
        try await loggedIn { http, headers, _ async throws in
            var (link, typed) = (headers, headers)
            (link[.kvConsole], typed[.fetchSite]) = (nil, "none")
            for other in [link, typed] { #expect(try await http.send(.get, "/v1/browse", other).status == 401) }
        }
    }
}
