import KVEnvironment
import KVPosix
import KVText

/// The first line of a file with a password, a token or a zone.
func firstLine(of path: String) throws -> String { try firstLine(of: PosixFileSystem().readAll(path), from: path) }

/// The first line of a file's contents; an error names `path`.
func firstLine(of contents: [UInt8], from path: String) throws(StartError) -> String {
    do { return try TextDecoder.firstLine(of: contents) } catch { throw StartError("\(path): \(error)") }
}
