import KVBase

// How kv stores the libraries of Redis functions. docs/formats/collections.md
//
//   u8 format 1 · repeated: name · source · varint function count · repeated: name · description · u8 flags
//
// Each text has a varint length before it.

/// A function library as it is stored; reading it needs no Lua.
package struct StoredLibrary: Equatable, Sendable {
    package struct Function: Equatable, Sendable {
        package let name: String
        package let description: [UInt8]
        package let flags: UInt8

        package init(name: String, description: [UInt8], flags: UInt8) {
            (self.name, self.description, self.flags) = (name, description, flags)
        }
    }

    /// The key that holds all libraries of the cluster.
    package static let catalogKey = Database.system.stored("functions".utf8)
    private static let format: UInt8 = 1

    package let name: String
    package let source: [UInt8]
    package let functions: [Function]

    package init(name: String, source: [UInt8], functions: [Function]) {
        (self.name, self.source, self.functions) = (name, source, functions)
    }

    package static func encodeCatalog(_ libraries: [StoredLibrary]) -> [UInt8] {
        var bytes = [format]
        for library in libraries {
            bytes.append(lengthPrefixed: Array(library.name.utf8))
            bytes.append(lengthPrefixed: library.source)
            bytes.append(varint: UInt64(library.functions.count))
            for function in library.functions {
                bytes.append(lengthPrefixed: Array(function.name.utf8))
                bytes.append(lengthPrefixed: function.description)
                bytes.append(function.flags)
            }
        }
        return bytes
    }

    package static func decodeCatalog(_ bytes: UnsafeRawBufferPointer) throws -> [StoredLibrary] {
        var reader = ByteReader(bytes)
        guard try reader.readByte() == format else { throw DecodingError.invalid(offset: 0, what: "an unknown format") }
        var libraries: [StoredLibrary] = []
        while !reader.isAtEnd {
            let name = String(decoding: try reader.readLengthPrefixed(), as: UTF8.self)
            let source = Array(try reader.readLengthPrefixed())
            var functions: [Function] = []
            for _ in 0..<(try reader.readVarint()) {
                functions.append(
                    Function(
                        name: String(decoding: try reader.readLengthPrefixed(), as: UTF8.self),
                        description: Array(try reader.readLengthPrefixed()),
                        flags: try reader.readByte()
                    )
                )
            }
            libraries.append(StoredLibrary(name: name, source: source, functions: functions))
        }
        return libraries
    }

    /// Whether the server can load the library.
    ///
    /// Only Valkey defines the name `server`, and one library that fails makes a server refuse the whole file.
    package func loads(in target: RDBTarget) -> Bool {
        func mentions(_ text: String) -> Bool { source.indices.contains { source[$0...].starts(with: text.utf8) } }
        guard target != .valkey9, mentions("server.register_function") else { return true }
        return mentions("local server =") || mentions("local server=")
    }
}
