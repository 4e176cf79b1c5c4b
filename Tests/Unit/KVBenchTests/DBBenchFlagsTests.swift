import Testing

@testable import kvbench

@Suite struct `flags of db_bench` {
    private func words(_ text: String) -> [String] { text.split(separator: " ").map(String.init) }

    @Test(arguments: [
        (
            "engine --db /d --benchmarks=fillseq,readseq --key_size=16 --sync=1 --disable_wal=0 --bloom_bits=10",
            "engine --db /d --workloads fillseq,readseq --key-size 16 --sync"
        ),
        ("engine --compression_type=none --use_existing_db", "engine --compression none --use-existing"),
        ("engine --key-size=16 --num 5", "engine --key-size=16 --num 5"),
        ("cluster --key_size=16", "cluster --key_size=16"),
    ])
    func `are taken by the engine's benchmark`(_ theirs: String, _ ours: String) throws {
        #expect(try translatedDBBenchFlags(words(theirs)) == words(ours))
    }

    @Test(arguments: ["--bloom_bits=7", "--compression_type=lz4", "--sync=perhaps", "--key_size", "--row_cache_size=1"])
    func `without a counterpart are refused`(_ flag: String) {
        #expect(throws: (any Error).self) { try translatedDBBenchFlags(["engine", flag]) }
    }
}
