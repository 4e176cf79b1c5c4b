import KVConfiguration
import Testing

/// Variables from Kubernetes and Docker that have the same prefix as settings.
struct ServiceLinkTests {
    private let kubernetes = [
        "KVNODE_SERVICE_HOST": "10.96.1.7", "KVNODE_SERVICE_PORT": "6400", "KVNODE_SERVICE_PORT_RESP": "6400",
        "KVNODE_PORT": "tcp://10.96.1.7:6400", "KVNODE_PORT_6400_TCP": "tcp://10.96.1.7:6400",
        "KVNODE_PORT_6400_TCP_PROTO": "tcp", "KVNODE_PORT_6400_TCP_PORT": "6400",
        "KVNODE_PORT_6400_TCP_ADDR": "10.96.1.7",
    ]

    @Test func `a node starts beside a Service of its name`() throws {
        let loaded = try load(
            least,
            environment: kubernetes.merging(["KVNODE_RAFT_HEARTBEAT": "20ms"]) { one, _ in one }
        ).get()
        #expect(loaded.configuration.raft.heartbeat == .milliseconds(20))
    }

    @Test func `a node starts beside a Service whose name begins with its own, also over IPv6`() {
        let environment = [
            "KVNODE_HTTP_SERVICE_HOST": "fd00::7", "KVNODE_HTTP_SERVICE_PORT": "8080",
            "KVNODE_HTTP_PORT": "tcp://[fd00::7]:8080",
            "KVNODE_HTTP_PORT_8080_TCP": "tcp://[fd00::7]:8080", "KVNODE_HTTP_PORT_8080_TCP_ADDR": "fd00::7",
        ]
        #expect(problems(least, environment: environment) == [])
    }

    @Test func `a node starts in a container that is linked to another`() {
        let environment = [
            "KVNODE_PORT": "tcp://172.17.0.5:6400", "KVNODE_PORT_6400_TCP": "tcp://172.17.0.5:6400",
            "KVNODE_NAME": "/web/kvnode",
            "KVNODE_ENV_TZ": "UTC",
        ]
        #expect(problems(least, environment: environment) == [])
    }

    @Test(arguments: [
        "KVNODE_RESP_PORT", "KVNODE_PORT_RESP", "KVNODE_HEARTBEAT", "KVNODE_SERVICE", "KVNODE_NAME",
        "KVNODE_PORT_6400_TCP_LISTEN",
    ])
    func `a mistyped setting is refused, also beside such a Service`(name: String) {
        #expect(problems(least, environment: [name: "6400"]).count == 1)
        #expect(problems(least, environment: kubernetes.merging([name: "6400"]) { one, _ in one }).count == 1)
    }

    @Test func `no setting has the name of such a variable`() throws {
        // None of these variables may collide with a real setting.
        #expect(kubernetes.keys.allSatisfy { name in !ConfigurationWriter.reference.contains("\(name).") })
    }
}
