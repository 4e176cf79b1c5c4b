import KVRedisFormat

/// All libraries of the cluster, which are stored together in one key.
struct FunctionCatalog: Equatable, Sendable {
    static let key = StoredLibrary.catalogKey
    /// The catalog is kept small, because every change rewrites all of it and every node then rereads it.
    static let bytesMax = 2 << 20
    static let librariesMax = 1_024

    /// The libraries, in the order in which they were loaded.
    private(set) var libraries: [FunctionLibrary] = []
    /// All functions, keyed by lowercase name.
    private var entries: [String: (script: CachedScript, function: LibraryFunction)] = [:]

    var functionCount: Int { entries.count }

    static func == (a: Self, b: Self) -> Bool { a.libraries == b.libraries }

    func find(_ name: String) throws(RESPError) -> (script: CachedScript, function: LibraryFunction) {
        guard let entry = entries[name.lowercased()] else { throw .own("ERR Function not found") }
        return entry
    }

    mutating func add(_ library: FunctionLibrary) throws(RESPError) {
        guard libraries.count < Self.librariesMax else {
            throw .line("ERR there are already \(Self.librariesMax) libraries; remove one with FUNCTION DELETE")
        }
        for function in library.functions {
            guard entries.updateValue((library.script, function), forKey: function.name.lowercased()) == nil else {
                throw .own("ERR Function \(function.name) already exists")
            }
        }
        libraries.append(library)
    }

    func library(_ name: String) -> FunctionLibrary? { libraries.first { $0.name == name } }

    mutating func remove(_ name: String) {
        guard let index = libraries.firstIndex(where: { $0.name == name }) else { return }
        for function in libraries.remove(at: index).functions { entries[function.name.lowercased()] = nil }
    }

    func encoded() throws(RESPError) -> [UInt8] {
        let stored = libraries.map { library in
            let functions = library.functions.map {
                StoredLibrary.Function(name: $0.name, description: $0.description, flags: $0.flags.rawValue)
            }
            return StoredLibrary(name: library.name, source: library.script.source, functions: functions)
        }
        let bytes = StoredLibrary.encodeCatalog(stored)
        guard bytes.count <= Self.bytesMax else {
            throw .line("ERR all libraries together may have \(Self.bytesMax) bytes; remove one with FUNCTION DELETE")
        }
        return bytes
    }
}

extension FunctionCatalog {
    /// Decodes a catalog without running any Lua.
    init(_ bytes: UnsafeRawBufferPointer) throws {
        for library in try StoredLibrary.decodeCatalog(bytes) {
            let functions = library.functions.map {
                LibraryFunction(name: $0.name, description: $0.description, flags: ScriptFlags(rawValue: $0.flags))
            }
            let script = try CachedScript(library.source, isLibrary: true)
            try add(FunctionLibrary(name: library.name, script: script, functions: functions))
        }
    }
}
