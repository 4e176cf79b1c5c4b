import ArgumentParser

/// Translates the flags of RocksDB's `db_bench`, so that one command line works for both programs.
///
/// For example, `--write_buffer_size=1048576` becomes `--memtable-size 1048576`. Only `--benchmarks`, `--sync=…` and
/// names with an underscore are translated.
/// - Throws: `ValidationError` for an unsupported flag or value.
func translatedDBBenchFlags(_ words: [String]) throws -> [String] {
    guard words.first == "engine" else { return words }
    return try words.flatMap { word -> [String] in
        guard word.hasPrefix("--"), let equals = word.firstIndex(of: "=") else {
            guard !word.hasPrefix("--") || !word.contains("_") else { return try translated(word, value: nil) }
            return [word]
        }
        let name = String(word[..<equals])
        guard name.contains("_") || name == "--benchmarks" || name == "--sync" else { return [word] }
        return try translated(name, value: String(word[word.index(after: equals)...]))
    }
}

private func translated(_ name: String, value: String?) throws -> [String] {
    if let ours = dbBenchSwitches[name] {
        switch value ?? "1" {
        case "1", "true": return [ours]
        case "0", "false": return []
        case let value: throw ValidationError("\(name)=\(value): expected 1 or 0")
        }
    }
    guard let value else { throw ValidationError("\(name) needs a value in db_bench's form: \(name)=VALUE") }
    if let ours = dbBenchOptions[name] { return [ours, value] }
    switch (name, value) {
    case ("--compression_type", "none"): return ["--compression", "none"]
    case ("--compression_type", "zstd"), ("--bloom_bits", "10"), ("--level_compaction_dynamic_level_bytes", "1"):
        return []
    case ("--compression_type", _), ("--bloom_bits", _), ("--level_compaction_dynamic_level_bytes", _):
        throw ValidationError(
            "\(name)=\(value) is not supported: this engine uses zstd or no compression, 10 filter bits per key, and dynamic levels"
        )
    default: throw ValidationError("\(name) is not supported; see 'kvbench engine --help' for the options")
    }
}

/// The flags that take a value.
private let dbBenchOptions = [
    "--benchmarks": "--workloads", "--key_size": "--key-size", "--value_size": "--value-size",
    "--cache_size": "--cache-size", "--block_size": "--block-size", "--write_buffer_size": "--memtable-size",
    "--max_write_buffer_number": "--memtables", "--target_file_size_base": "--table-size",
    "--max_bytes_for_level_base": "--base-level-size", "--max_background_jobs": "--background-threads",
    "--compression_level": "--compression",
]

/// The Boolean flags.
private let dbBenchSwitches = [
    "--sync": "--sync", "--disable_wal": "--disable-log", "--use_existing_db": "--use-existing",
]
