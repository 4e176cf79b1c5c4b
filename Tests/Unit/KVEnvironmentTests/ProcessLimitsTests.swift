import KVPosix
import Testing

@Suite struct ProcessLimitsTests {
    private func limits(
        _ groups: String,
        _ files: [String: String],
        mask: String = "ffffffff,ffffffff"
    ) -> ProcessLimits {
        var all = ["/proc/self/cgroup": groups, "/proc/self/status": "Name:\tkv\nCpus_allowed:\t\(mask)\nThreads:\t1"]
        all["/proc/meminfo"] = "MemTotal:       900 kB\nMemFree:        100 kB\nMemAvailable:   500 kB\n"
        for (path, text) in files { all["/sys/fs/cgroup/" + path] = text + "\n" }
        return ProcessLimits { all[$0] ?? "" }
    }

    @Test func `without limits, the process has the whole host`() {
        let unlimited = [
            "a/cpu.max": "max 100000", "a/memory.max": "max", "cpu/cpu.cfs_quota_us": "-1",
            "cpu/cpu.cfs_period_us": "100",
        ]
        for found in [limits("1:cpu:/\n0::/a", unlimited), ProcessLimits { _ in "" }] {
            #expect(found.processors(online: 16) == 16 && found.memoryBytes(installed: 900) == 900)
        }
    }

    @Test func `available memory is the least that the host and the cgroups have left, with their page cache`() {
        #expect(ProcessLimits { _ in "" }.availableBytes == .max)
        #expect(limits("0::/a", ["a/memory.max": "max", "a/memory.current": "7"]).availableBytes == 500 << 10)
        let stat = "anon 600\ninactive_file 200\nactive_file 100"
        let new = ["a/memory.max": "1000", "a/memory.current": "900", "a/memory.stat": stat]
        #expect(limits("0::/a/b", new).availableBytes == 400)
        let old = [
            "memory/memory.limit_in_bytes": "1000", "memory/memory.usage_in_bytes": "1200",
            "memory/memory.stat": "active_file 900\ntotal_inactive_file 50\ntotal_active_file 100",
        ]
        #expect(limits("4:memory:/", old).availableBytes == 0)
    }

    @Test func `the affinity limits the processors`() {
        #expect(limits("0::/", [:], mask: "00000001,0000000c").processors(online: 64) == 3)
    }

    @Test(arguments: ["", "a/", "a/b/", "a/b/c/"]) func `a limit counts at any level`(level: String) {
        let new = limits(
            "0::/a/b/c",
            [level + "cpu.max": "250000 100000", level + "memory.max": "300", "a/memory.high": "400"]
        )
        let old = limits(
            "4:memory:/a/b/c\n2:cpu,cpuacct:/a/b/c",
            [
                "cpu/\(level)cpu.cfs_quota_us": "300", "cpu/\(level)cpu.cfs_period_us": "100",
                "memory/\(level)memory.limit_in_bytes": "300",
            ]
        )
        for found in [new, old] {
            #expect(found.processors(online: 64) == 3 && found.memoryBytes(installed: 900) == 300)
        }
    }

    @Test func `throttling and a hidden parent limit the memory too`() {
        #expect(limits("0::/a", ["a/memory.high": "200"]).memoryBytes(installed: 900) == 200)
        let hidden = limits("4:memory:/pod/x", ["memory/memory.stat": "rss 5\nhierarchical_memory_limit 200"])
        #expect(hidden.memoryBytes(installed: 900) == 200)
    }
}
