import KVSetup

/// The readers of `kvctl init` and the commands that follow it.
enum SetupTargets {
    static let all = [FuzzTarget(name: "setup", seeds: seeds, run: read)]

    private static let hosts = ["kv1.example.net,zone=a,alias=*.example.net", "[fd00::1]:6401,http=443,listen=::"]

    private static func seeds() -> [[UInt8]] {
        let plan = try? ClusterPlan(name: "kv", hosts: hosts.map(Host.init), settings: ["log.retain.entries=5000"])
        return hosts.map { Array($0.utf8) } + [(try? plan?.encoded()) ?? []]
    }

    /// Parses the input as a host, as a plan, and as a file of certificates.
    private static func read(_ bytes: UnsafeRawBufferPointer) {
        let text = String(decoding: bytes, as: UTF8.self)
        consume(Certificate.all(in: text))
        guard
            let plan = (try? ClusterPlan(name: "kv", hosts: [Host(text)])) ?? (try? ClusterPlan(decoding: Array(bytes)))
        else { return }
        require((try? ClusterPlan(decoding: plan.encoded())) == plan, "a plan changed when it was saved")
        consume(plan.warnings)
        consume(try? plan.check(in: "/setup"))
    }
}
