import KVBase

// docs/formats/collections.md
//
//   u8 format 1 · repeated: name · source · varint function count · repeated: name · description · u8 flags
//
// Each text has a varint length before it.

/// All libraries of the cluster, which are stored together in one key.
struct FunctionCatalog: Equatable, Sendable {
    static let key = Database.system.stored("functions".utf8)
    /// The catalog is kept small, because every change rewrites all of it and every node then rereads it.
    static let bytesMax = 2 << 20
    static let librariesMax = 1_024
    private static let format: UInt8 = 1

    /// The libraries, in the order in which they were loaded.
    private(set) var libraries: [FunctionLibrary] = []
    /// All functions, keyed by lowercase name.
    private var entries: [String: (script: CachedScript, function: LibraryFunction)] = [:]

    var functionCount: Int { entries.count }

    static func == (a: Self, b: Self) -> Bool { a.libraries == b.libraries }

    func find(_ name: String) throws(RESPError) -> (script: CachedScript, function: LibraryFunction) {
        guard let entry = entries[name.lowercased()] else { throw .line("ERR Function not found") }
        return entry
    }

    mutating func add(_ library: FunctionLibrary) throws(RESPError) {
        guard libraries.count < Self.librariesMax else {
            throw .line("ERR there are already \(Self.librariesMax) libraries; remove one with FUNCTION DELETE")
        }
        for function in library.functions {
            guard entries.updateValue((library.script, function), forKey: function.name.lowercased()) == nil else {
                throw .line("ERR Function \(function.name) already exists")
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
        var bytes = [Self.format]
        for library in libraries {
            bytes.append(lengthPrefixed: Array(library.name.utf8))
            bytes.append(lengthPrefixed: library.script.source)
            bytes.append(varint: UInt64(library.functions.count))
            for function in library.functions {
                bytes.append(lengthPrefixed: Array(function.name.utf8))
                bytes.append(lengthPrefixed: function.description)
                bytes.append(function.flags.rawValue)
            }
        }
        guard bytes.count <= Self.bytesMax else {
            throw .line("ERR all libraries together may have \(Self.bytesMax) bytes; remove one with FUNCTION DELETE")
        }
        return bytes
    }
}

extension FunctionCatalog {
    /// Decodes a catalog without running any Lua.
    init(_ bytes: UnsafeRawBufferPointer) throws {
        var reader = ByteReader(bytes)
        guard try reader.readByte() == Self.format else {
            throw DecodingError.invalid(offset: 0, what: "an unknown format")
        }
        while !reader.isAtEnd {
            let name = String(decoding: try reader.readLengthPrefixed(), as: UTF8.self)
            let script = try CachedScript(Array(try reader.readLengthPrefixed()), isLibrary: true)
            var functions: [LibraryFunction] = []
            for _ in 0..<(try reader.readVarint()) {
                functions.append(
                    LibraryFunction(
                        name: String(decoding: try reader.readLengthPrefixed(), as: UTF8.self),
                        description: Array(try reader.readLengthPrefixed()),
                        flags: ScriptFlags(rawValue: try reader.readByte())
                    )
                )
            }
            try add(FunctionLibrary(name: name, script: script, functions: functions))
        }
    }
}
