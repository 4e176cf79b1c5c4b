import Glibc
import KVBase

/// Keeps each object as a file below a folder, which may be an NFS share.
///
/// A file is written and synced in `.uploads`, and then renamed or linked to its name. Only `prepare` creates `.uploads`,
/// so nothing can be written to the empty mount point of an unmounted share.
package struct FolderStore: ObjectStore {
    package let location: String

    package init(_ folder: String) { location = folder }

    private var uploads: String { location + "/.uploads" }

    package func prepare() async throws(ObjectStoreError) {
        try await transfer().run {
            let parent = SystemCalls.parent(of: location)
            guard try SystemCalls.status(of: parent) != nil else {
                throw ObjectStoreError(
                    .missingBucket,
                    "cannot create \(location), because \(parent) does not exist;"
                        + " check the path and that the share is mounted on this host, or create \(parent)"
                )
            }
            for folder in [location, uploads] where try SystemCalls.status(of: folder) == nil {
                try SystemCalls.makeFolder(folder)
                try SystemCalls.syncFolder(SystemCalls.parent(of: folder))
            }
        }
    }

    package func put(_ name: String, _ bytes: [UInt8]) async throws(ObjectStoreError) {
        do { try await write(name, replaces: true) { try await $0(bytes) } } catch { throw ObjectStoreError(error) }
    }

    package func putIfAbsent(_ name: String, _ bytes: [UInt8]) async throws(ObjectStoreError) {
        do { try await write(name, replaces: false) { try await $0(bytes) } } catch { throw ObjectStoreError(error) }
    }

    package func upload(_ name: String, from next: () async throws -> [UInt8]?) async throws {
        try await write(name, replaces: true) { append in
            while let piece = try await next() { try await append(piece) }
        }
    }

    package func download(_ name: String, to receive: ([UInt8]) async throws -> Void) async throws {
        try ObjectName.check(name)
        try await transfer(reading: name).read("\(location)/\(name)") { next in
            while let piece = try await next() { try await receive(piece) }
        }
    }

    package func checkReadable(_ name: String) async throws(ObjectStoreError) {
        try ObjectName.check(name)
        do { try await transfer(reading: name).read("\(location)/\(name)") { _ = try await $0() } } catch {
            throw ObjectStoreError(error)
        }
    }

    package func list(prefix: String, after start: String?, countMax: Int) async throws(ObjectStoreError) -> ObjectPage
    {
        try ObjectName.check(prefix: prefix)
        return try await transfer().run {
            var listing = FolderListing(root: location, prefix: prefix, start: start ?? "", countMax: max(1, countMax))
            let page = try listing.read()
            if page.objects.isEmpty, !isPresent { throw missing }
            return page
        }
    }

    package func delete(_ names: [String]) async throws(ObjectStoreError) {
        for name in names { try ObjectName.check(name) }
        let transfer = transfer()
        // Each step must end within the queue's timeout, also on a slow share.
        for start in stride(from: 0, to: names.count, by: 100) {
            try await transfer.run {
                guard try SystemCalls.status(of: uploads) != nil else { throw missing }
                let paths = names[start...].prefix(100).map { "\(location)/\($0)" }
                for path in paths { try SystemCalls.remove(path) }
                for var folder in Set(paths.map(SystemCalls.parent)) {
                    while folder.utf8.count > location.utf8.count, rmdir(folder) == 0 || errno == ENOENT {
                        folder = SystemCalls.parent(of: folder)
                    }
                    // A concurrent deletion may have removed the folder. That deletion then syncs the parent.
                    do { try SystemCalls.syncFolder(folder) } catch let error as SystemFailure where error.isMissing {}
                }
            }
        }
    }

    package func removeAbandonedUploads(
        olderThan age: Duration,
        where isOwn: (String) -> Bool
    ) async throws(ObjectStoreError) -> Int {
        try await transfer().run {
            guard let entries = try SystemCalls.entries(of: uploads) else { throw missing }
            let limit = time(nil) - Int(age.components.seconds)
            var count = 0
            for entry in entries where Self.isTemporary(entry.name) {
                let path = "\(uploads)/\(entry.name)"
                guard let status = try SystemCalls.status(of: path), status.st_mtim.tv_sec <= limit else { continue }
                try SystemCalls.remove(path)
                count += 1
            }
            return count
        }
    }

    /// Whether `write` chooses such names.
    private static func isTemporary(_ name: String) -> Bool {
        UInt64(name.prefix(16), radix: 16).map(temporaryName) == name
    }

    private static func temporaryName(_ number: UInt64) -> String { hexadecimal(number) + ".partial" }

    private func write(
        _ name: String,
        replaces: Bool,
        _ body: (_ append: ([UInt8]) async throws -> Void) async throws -> Void
    ) async throws {
        try ObjectName.check(name)
        let temporary = "\(uploads)/\(Self.temporaryName(.random(in: 0 ... .max)))"
        let publish: @Sendable () throws -> Void = { try self.publish(temporary, as: name, replaces: replaces) }
        try await transfer().write(through: temporary, publish: publish, body)
    }

    private func publish(_ temporary: String, as name: String, replaces: Bool) throws {
        let path = "\(location)/\(name)"
        var folders = [location]
        for part in name.split(separator: "/").dropLast() { folders.append("\(folders[folders.count - 1])/\(part)") }
        for attempt in 1... {
            do {
                if replaces {
                    try SystemCalls.check("write", path) { rename(temporary, path) }
                } else {
                    try link(temporary, as: name)
                }
                break
            } catch let failure as SystemFailure where failure.code == ENOENT && attempt < 10 {
                // The folder is new, or a concurrent deletion has removed it because it was empty.
                guard try SystemCalls.status(of: temporary) != nil else { throw failure }
                for folder in folders.dropFirst() {
                    do { try SystemCalls.makeFolder(folder) } catch let error as SystemFailure where error.isMissing {}
                }
            }
        }
        // A concurrent writer may have created a folder on the way without having synced it yet.
        for folder in folders.reversed() { try SystemCalls.syncFolder(folder) }
    }

    /// Gives the file a second name, which is atomic on NFS too.
    private func link(_ temporary: String, as name: String) throws {
        let path = "\(location)/\(name)"
        do {
            try SystemCalls.check("write", path) { Glibc.link(temporary, path) }
        } catch let failure as SystemFailure where failure.code == EEXIST {
            // If NFS repeats a call whose answer was lost, the call fails although it has taken effect.
            guard try SystemCalls.status(of: temporary)?.st_nlink == 2 else {
                throw ObjectStoreError.exists(name, in: location)
            }
        } catch let failure as SystemFailure where [EPERM, EOPNOTSUPP, ENOSYS].contains(failure.code) {
            // SMB and FUSE may have no hard links, and then two writers can overlap.
            guard try SystemCalls.status(of: path) == nil else { throw ObjectStoreError.exists(name, in: location) }
            try SystemCalls.check("write", path) { rename(temporary, path) }
        }
    }

    /// Whether the folder can be read as a store; a copy of a bucket has no `.uploads`.
    private var isPresent: Bool { (try? SystemCalls.entries(of: location))?.isEmpty == false }

    private var missing: ObjectStoreError {
        ObjectStoreError(
            .missingBucket,
            "the folder \(location) is missing, or is not a backup destination;"
                + " check the path, and that the share is mounted on this host"
        )
    }

    private func transfer(reading name: String? = nil) -> FileTransfer {
        FileTransfer(in: location) { failure in
            if let name, failure.isMissing || failure.code == EISDIR {
                return isPresent ? .notFound(name, in: location) : missing
            }
            if failure.code == ENOENT, access(uploads, F_OK) != 0 { return missing }
            return Self.explain(failure)
        }
    }

    static func explain(_ failure: SystemFailure) -> ObjectStoreError {
        switch failure.code {
        case ENOSPC, EDQUOT, EFBIG:
            ObjectStoreError(.full, "\(failure.text); add space to the destination, or shorten the retention")
        case EACCES, EPERM:
            ObjectStoreError(.refused, "\(failure.text); give the user with id \(geteuid()) access to the folder")
        case EROFS:
            ObjectStoreError(.refused, "\(failure.text); mount it for writing, or add it to systemd's ReadWritePaths")
        case ENOTDIR, EISDIR, ENAMETOOLONG, ELOOP: ObjectStoreError(.invalid, "\(failure.text); check the path")
        default: ObjectStoreError(.unavailable, "\(failure.text); check the disk or the file server")
        }
    }
}
