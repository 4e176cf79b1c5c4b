import KVConfiguration
import Testing

@testable import KVSetup

/// The message of the `SetupError` that `body` throws; empty if it throws none.
func refusal<Value>(_ body: () throws -> Value) -> String {
    do { _ = try body() } catch let error as SetupError { return error.description } catch {}
    return ""
}

struct HostTests {
    @Test(arguments: [
        ("kv1.example.net", "kv1.example.net:6400"), ("KV1.Example.NET.", "kv1.example.net:6400"),
        ("\u{feff}kv1\r\n", "kv1:6400"), ("10.0.0.1:6401", "10.0.0.1:6401"), ("FD00:0:0::1", "[fd00::1]:6400"),
        ("[fd00::1]", "[fd00::1]:6400"), ("[fd00::1]:7000,", "[fd00::1]:7000"),
    ]) func `a host has one spelling`(_ text: String, _ endpoint: String) throws {
        #expect(try Host(text).endpoint(.resp).description == endpoint)
    }

    @Test func `a port shifts the other ports, unless they are given`() throws {
        let host = try Host("kv1:6402, Zone = a ,http=443")
        #expect(host.listeners.map { host.endpoint($0).port } == [6402, 6422, 443, 9082, 7402])
        #expect(host.zone == "a")
    }

    @Test(arguments: [
        ("kv1", "0.0.0.0"), ("10.0.0.1", "0.0.0.0"), ("fd00::1", "::"), ("localhost", "127.0.0.1"),
        ("127.0.0.2", "127.0.0.2"), ("::1", "::1"), ("kv1,listen=[::]", "::"),
    ]) func `only a loopback host listens on its own address`(_ text: String, _ bound: String) throws {
        #expect(try Host(text).socket(.peer).host == bound)
    }

    @Test(arguments: [
        ("", "is not a host"), ("root@kv1", "is not a host"), ("https://kv1", "is not a host"),
        ("010.0.0.1", "is not a host"), ("fe80::1%eth0", "is not a host"), ("kü", "is not a host"),
        ("0.0.0.0", "nobody can connect"), ("kv1,kv2", "separate hosts with spaces"), ("kv1,rack=a", "unknown option"),
        ("kv1:65000", "the http port would be 66680"), ("kv1,peer=0", "the peer port would be 0"),
        ("kv1,http=x", "not a port"), ("kv1,zone=", "not a zone"), ("kv1,listen=kv1", "not an IP address"),
        ("kv1,alias=lb:443", "without a port"), ("kv1,alias=KV-node-2", "act as another node"),
        ("kv1,alias=*.10.0.0.1", "not a host name"), ("kv_1", "no underscore"), ("kv_1.net:6401", "no underscore"),
    ]) func `a wrong host is refused with the cause`(_ text: String, _ cause: String) {
        #expect(refusal { try Host(text) }.contains(cause))
    }

    @Test func `zones go in turn to the hosts that have none`() throws {
        var hosts = try ["h1", "h2,zone=x", "h3", "h4"].map(Host.init)
        #expect(refusal { try hosts.deal(zones: "a,b,c,d") }.contains("4 zones for 3 hosts"))
        try hosts.deal(zones: "a, b")
        #expect(hosts.map(\.zone) == ["a", "x", "b", "a"])
    }
}
