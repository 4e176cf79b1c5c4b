import HTTPTypes
import KVAccess
import KVAdminHTTP
import KVBase
import KVService
import Testing

@Suite struct RelayTests {
    /// The login `root:rootroot`.
    private static let root: HTTPFields = [.authorization: "Basic cm9vdDpyb290cm9vdA=="]
    private static let path = "/admin/v1/members/2/relay/admin/v1/users/app"

    private static func authenticator(_ users: Users) async throws -> Authenticator {
        try await users.change(.bootstrap("root", hash: "rootroot", isRecovery: false))
        return Authenticator(users.control, hasher: PlainHasher(), key: [1], now: { 0 }, pool: { $0() })
    }

    /// Runs a server that relays requests to a second server.
    ///
    /// `body` gets the first server and the second server's users.
    private func run(
        requiresLogin: Bool = true,
        _ body: @escaping @Sendable (HTTPHarness, Users) async throws -> Void
    ) async throws {
        let users = Users(AccessControl(isDemanded: true))
        let receiving = try await Self.authenticator(users)
        let forwarding = try await Self.authenticator(Users(AccessControl(isDemanded: requiresLogin)))
        try await HTTPHarness.run(authenticator: receiving, users: users) { receiver async throws in
            let relay: AdminPlugin.Relay = { request, _, _, completion in
                receiver.plugin.answerRelayed(request, from: NodeID(1), on: receiver.server, completion: completion)
            }
            try await HTTPHarness.run(authenticator: forwarding, relay: relay) { http async throws in
                try await body(http, users)
            }
        }
    }

    @Test func `an old password changes nothing through a node that lags`() async throws {
        try await run { http, users async throws in
            #expect(try await http.send(.put, Self.path, Self.root).status == 201)
            try await users.change(.setPassword("root", hash: "another-one"))
            #expect(try await http.send(.delete, Self.path, Self.root).status == 503)
            #expect(users.control.user("app") != nil)
        }
    }

    @Test func `a fragment does not become a query`() async throws {
        try await run { http, users async throws in
            #expect(try await http.send(.put, Self.path + "#?admin=true", Self.root).status == 201)
            #expect(users.control.user("app")?.isAdministrator == false)
        }
    }

    @Test func `a node that requires no login sends its client elsewhere`() async throws {
        try await run(requiresLogin: false) { http, users async throws in
            #expect(try await http.send(.put, Self.path, Self.root).status == 503)
            #expect(users.control.user("app") == nil)
        }
    }
}
