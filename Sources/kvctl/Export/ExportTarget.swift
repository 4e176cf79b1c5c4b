import Glibc
import KVBackup
import KVEnvironment
import KVPosix
import KVRestore
import SystemPackage

/// The file, pipe or device to which an RDB export writes.
final class ExportTarget {
    private enum Kind {
        case file(StagedFile, ScratchFolder, path: String)
        /// A pipe or a device, which a rename would replace.
        case stream(FileDescriptor)
    }

    private let name: String
    private let kind: Kind
    private(set) var byteCount: UInt64 = 0

    /// Opens `name`; `-` means standard output.
    init(_ name: String) throws {
        self.name = name == "-" ? "standard output" : name
        var status = stat()
        if name == "-" {
            kind = .stream(.standardOutput)
        } else if stat(name, &status) == 0, status.st_mode & S_IFMT != S_IFREG {
            do { kind = .stream(try FileDescriptor.open(name, .writeOnly)) } catch { throw Self.failure(name, error) }
        } else {
            let path = Self.followingLinks(name)
            let folder = try ScratchFolder(PosixFileSystem(), path + ".kvctl-partial")
            do { kind = .file(try StagedFile(PosixFileSystem(), in: folder), folder, path: path) } catch {
                folder.remove()
                throw error
            }
        }
    }

    /// The directory of the file; nil for a pipe or a device.
    var directory: String? { if case .file(_, _, let path) = kind { parentDirectory(of: path) } else { nil } }

    func append(_ bytes: [UInt8]) throws {
        switch kind {
        case .file(let file, _, _): try file.append(bytes)
        case .stream(let descriptor): do { try descriptor.writeAll(bytes) } catch { throw Self.failure(name, error) }
        }
        byteCount += UInt64(bytes.count)
    }

    func commit() throws {
        switch kind {
        case .file(let file, _, let path): try file.commit(as: path)
        case .stream(let descriptor):
            // Standard output may be a file. Pipes and most devices cannot be synced.
            guard fsync(descriptor.rawValue) == 0 || errno == EINVAL || errno == EROFS else {
                throw Self.failure(name, Errno(rawValue: errno))
            }
        }
    }

    /// Removes the temporary files; an earlier file with the target's name stays unless `commit` has replaced it.
    func close() {
        switch kind {
        case .file(_, let folder, _): folder.remove()
        case .stream(let descriptor): if descriptor != .standardOutput { try? descriptor.close() }
        }
    }

    private static func followingLinks(_ name: String) -> String {
        guard let resolved = realpath(name, nil) else { return name }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    private static func failure(_ name: String, _ error: any Error) -> CtlFailure {
        CtlFailure(.error, "cannot_write", "cannot write \(name): \(error)")
    }
}
