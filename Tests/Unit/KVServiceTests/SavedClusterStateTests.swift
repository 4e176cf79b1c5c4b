import KVBase
import KVService
import Testing

@Suite struct SavedClusterStateTests {
    private var access = AccessState()

    init() { _ = access.apply(.addUser("b", isAdministrator: false, passwordHash: "h", grants: [])) }

    private func decoded(_ access: AccessState) throws -> AccessState {
        try access.encoded.withUnsafeBytes { try AccessState($0) }
    }

    @Test mutating func `users need the new format only while one of them may back up`() throws {
        #expect(access.encoded == [1, 0, 1, 1, 1, 98, 0, 1, 104, 1, 0, 0])
        let command = AccessCommand.allowBackups("b", true)
        #expect(try command.encoded.withUnsafeBytes { try AccessCommand($0) } == command)
        #expect(access.apply(command) == .applied)
        #expect(access.encoded == [3, 0, 2, 1, 1, 98, 0, 1, 104, 1, 0, 0, 0, 1])
        #expect(try decoded(access) == access)
        #expect(access.apply(.allowBackups("b", false)) == .applied)
        #expect(access.encoded.first == 1)
    }

    @Test(arguments: [("+@read", true), ("-@all", true), ("resetpass", true), ("off", true), ("reset", false)])
    mutating func `of all ACL rules, only reset takes the right to back up`(rule: String, stays: Bool) throws {
        _ = access.apply(.allowBackups("b", true))
        let edit = UserEdit("b", [try ACLRule(Array(rule.utf8))])
        #expect(access.apply(.setUsers([edit], isLoginDemanded: false)) == .applied)
        #expect(try decoded(access).users["b"]?.mayBackUp == stays)
    }

    @Test func `stored settings have their documented bytes, and show a repeated change`() throws {
        var settings = StoredSettings()
        settings.set("a", to: "1")
        #expect(settings.encoded == [1, 1, 97, 1, 49, 1])
        var next = try StoredSettings(decoding: settings.encoded)
        #expect(next.names(changedSince: settings).isEmpty)
        next.set("a", to: "1")
        #expect(next.names(changedSince: settings) == ["a"])
        next.set("a", to: nil)
        #expect(next.encoded.isEmpty && next.names(changedSince: settings) == ["a"])
    }

    @Test func `any damage to the state is noticed`() throws {
        var state = SavedClusterState()
        state.access = access
        state.eviction[.general] = EvictionRule(.allKeysLRU, bytesMax: 1 << 30)
        state.settings = [1, 1, 97, 1, 49, 1]

        let bytes = state.encoded
        #expect(try SavedClusterState(decoding: bytes) == state)
        for index in bytes.indices {
            var flipped = bytes
            flipped[index] ^= 4
            #expect(!SavedClusterState.isIntact(flipped) && !SavedClusterState.isIntact(Array(bytes[..<index])))
        }
    }
}
