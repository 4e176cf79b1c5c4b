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
        _ otherwise: Bool,
        _ ifExplicit: Bool
    ) throws {
        var (state, access) = (AccessState(), KeyspaceAccess())
        try state.set("a on \(rules)")
        let control = AccessControl()
        control.adopt(sampleCatalog)
        control.update(state)
        let user = try #require(control.principal("a"))
        #expect(access.admits(user) == ifExplicit)
        access.needsExplicitGrant = false
        #expect(access.admits(user) == otherwise)
    }

    @Test func `a grant next to all keys is shown, and survives a copy of the rules`() throws {
        var state = AccessState()
        try state.set("a on ~* +get")
        _ = try state.apply(.grant("a", [AccessGrant(.read, prefix: Array("etcd:0:".utf8))]))
        let text = String(decoding: try #require(state.users["a"]).ruleText(withPasswords: true), as: UTF8.self)
        #expect(text.hasSuffix("~* resetchannels -@all +get (%R~etcd:0:* resetchannels -@all +get)"))
        try state.set("b \(text)")
        let control = AccessControl()
        control.adopt(sampleCatalog)
        control.update(state)
        for name in ["a", "b"] { #expect(KeyspaceAccess().admits(try #require(control.principal(name)))) }
    }

    @Test func `a node without a listener applies the conditions that others announce`() throws {
        var strict = KeyspaceAccess(keyspace: 3)
        (strict.needsCertificate, strict.needsExplicitGrant) = (true, true)
        #expect(strict.addressNames == ["etcd.3", "etcd.3.certificate", "etcd.3.explicit"])
        let listeners = [["http"], ["etcd.3"], strict.addressNames].compactMap { KeyspaceAccess(addressNames: $0) }
        var lax = KeyspaceAccess(keyspace: 1)
        lax.needsExplicitGrant = false
        #expect(lax.tightened(by: listeners, of: 3) == strict)
        #expect(lax.tightened(by: listeners, of: 1) == lax)
    }
}
