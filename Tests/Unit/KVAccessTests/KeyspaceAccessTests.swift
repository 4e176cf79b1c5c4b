import KVService
import Testing

struct KeyspaceAccessTests {
    @Test(arguments: [
        ("~* +@read +@write", true, false), ("~e* +get", true, false), ("~*:0:* +get", true, false),
        ("~?tcd:* +set", true, false), ("~app:* +@all", false, false), ("~[ab]* ~etcd +@all", false, false),
        ("~etcd:1:* +@all", false, false), ("%R~etcd:0:* +set", false, false), ("~etcd:* +get", true, true),
        ("~* +get (~etcd:0:/a +get)", true, true), ("~* +get (~etcd:0:* +hset)", true, false),
        ("~* &* +@all", true, true),
    ])
    func `explicit grants admit only administrators and patterns that name the keyspace`(
        _ rules: String,
        _ byDefault: Bool,
        _ ifExplicit: Bool
    ) throws {
        var (state, access) = (AccessState(), KeyspaceAccess())
        try state.set("a on \(rules)")
        let control = AccessControl()
        control.adopt(sampleCatalog)
        control.update(state)
        let user = try #require(control.principal("a"))
        #expect(access.admits(user) == byDefault)
        access.needsExplicitGrant = true
        #expect(access.admits(user) == ifExplicit)
    }

    @Test func `a node without a listener applies the conditions that others announce`() throws {
        var strict = KeyspaceAccess(keyspace: 3)
        (strict.needsCertificate, strict.needsExplicitGrant) = (true, true)
        #expect(strict.addressNames == ["etcd.3", "etcd.3.certificate", "etcd.3.explicit"])
        let listeners = [["http"], ["etcd.3"], strict.addressNames].compactMap { KeyspaceAccess(addressNames: $0) }
        #expect(KeyspaceAccess().tightened(by: listeners, of: 3) == strict)
        #expect(KeyspaceAccess().tightened(by: listeners, of: 1) == KeyspaceAccess(keyspace: 1))
    }
}
