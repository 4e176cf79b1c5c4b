import FoundationEssentials
import Glibc
import KVClient
import KVTransfer
import SystemPackage

/// Keeps bytes to be read later, such as a stream that is verified before it is decoded.
///
/// Large input spills into an unlinked temporary file, which disappears even if the process crashes.
final class Spool {
    private static let pieceBytes = 256 << 10

    private let memoryBytesMax: Int
    private var file: FileDescriptor?
    private var fileBytes: Int64 = 0
    /// The newest bytes, which have not been spilled to the file.
    private var memory: [UInt8] = []

    init(memoryBytesMax: Int = 16 << 20) { self.memoryBytesMax = memoryBytesMax }

    deinit { try? file?.close() }

    func append(_ piece: ArraySlice<UInt8>) throws {
        memory += piece
        guard memory.count > memoryBytesMax else { return }
        let folder = ProcessInfo.processInfo.environment["TMPDIR"] ?? "/tmp"
        do {
            if file == nil { file = try Self.createFile(in: folder) }
            // This leaves the file's position at the start, for `read`.
            try file?.writeAll(toAbsoluteOffset: fileBytes, memory)
        } catch {
            let problem = "cannot write a temporary file in \(folder): \(error)"
            throw CtlFailure.file("\(problem); set $TMPDIR to a folder with room for it")
        }
        fileBytes += Int64(memory.count)
        memory.removeAll(keepingCapacity: true)
    }

    /// Returns the next piece, or an empty array at the end; do not append once reading has begun.
    func read() throws -> [UInt8] {
        if let piece = try file?.read(atMost: Self.pieceBytes), !piece.isEmpty { return piece }
        return exchange(&memory, with: [])
    }

    private static func createFile(in folder: String) throws -> FileDescriptor {
        var path = Array("\(folder)/kvctl-XXXXXX".utf8CString)
        let descriptor = mkstemp(&path)
        guard descriptor >= 0 else { throw Errno(rawValue: errno) }
        unlink(path)
        return FileDescriptor(rawValue: descriptor)
    }
}
