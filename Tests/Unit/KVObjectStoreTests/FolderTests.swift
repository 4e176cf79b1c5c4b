import Foundation
import Testing

@testable import KVObjectStore

@Suite struct `a folder of objects` {
    @Test(arguments: [false, true]) func `is not recreated after it vanishes`(leavesMountPoint: Bool) async throws {
        let scratch = try Scratch()
        let store = FolderStore(scratch.path + "/share")
        try await store.prepare()
        try await store.put("a/1", [1])
        try FileManager.default.removeItem(atPath: store.location)
        if leavesMountPoint { try SystemCalls.makeFolder(store.location) }
        await failure(.missingBucket, saying: "mounted") { try await store.put("a/2", [2]) }
        await failure(.missingBucket) { _ = try await store.getIfPresent("a/1") }
        await failure(.missingBucket) { _ = try await store.listAll(prefix: "a/") }
        await failure(.missingBucket) { try await store.delete(["a/1"]) }
        #expect(try scratch.names(in: leavesMountPoint ? "share" : "") == [])
    }

    @Test func `is created only in a folder that exists`() async throws {
        let scratch = try Scratch()
        let store = FolderStore(scratch.path + "/unmounted/kv")
        await failure(.missingBucket, saying: "/unmounted does not exist") { try await store.prepare() }
        #expect(try scratch.names(in: "") == [])
        try SystemCalls.makeFolder(scratch.path + "/unmounted")
        try await store.prepare()
        #expect(try scratch.names(in: "unmounted/kv") == [".uploads"])
    }

    @Test func `can be read without having been prepared, and stays unchanged`() async throws {
        let scratch = try Scratch()
        for name in ["a", ".nfs01", "not a name"] { try scratch.write(name, "x") }
        let store = FolderStore(scratch.path)
        #expect(try await store.listAll(prefix: "") == [StoredObject(name: "a", size: 1)])
        #expect(try await store.getIfPresent("b") == nil)
        #expect(try scratch.names(in: "").count == 3)
    }

    @Test func `lists in byte order across folders, from any start`() async throws {
        let scratch = try Scratch()
        let store = FolderStore(scratch.path)
        try await store.prepare()
        let names = ["a-b", "a.json", "a/b.c", "a/b/c", "a/b0", "a0", "b"]
        for name in names.reversed() { try await store.put(name, []) }
        for start in names + ["", "a", "a/", "a/b", "a/b/"] {
            let page = try await store.list(prefix: "a", after: start, countMax: 2)
            let rest = names.dropLast().filter { $0 > start }
            #expect(
                page.objects.map(\.name) == Array(rest.prefix(2)) && page.isTruncated == (rest.count > 2),
                "\(start)"
            )
        }
        withExtendedLifetime(scratch) {}
    }

    @Test func `loses the files of killed writers once they are old`() async throws {
        let scratch = try Scratch()
        let store = FolderStore(scratch.path)
        try await store.prepare()
        try scratch.write(".uploads/00000000000000aa.partial", "x")
        for name in ["00000000000000bb.partial", "other.partial"] {
            let old = try scratch.write(".uploads/" + name, "x")
            try FileManager.default.setAttributes(
                [.modificationDate: Date(timeIntervalSince1970: 1)],
                ofItemAtPath: old
            )
        }
        #expect(try await store.removeAbandonedUploads(olderThan: .seconds(86_400)) { _ in true } == 1)
        #expect(try scratch.names(in: ".uploads").sorted() == ["00000000000000aa.partial", "other.partial"])
    }

    @Test func `accepts writes while deletions remove their folder`() async throws {
        let scratch = try Scratch()
        let store = FolderStore(scratch.path)
        try await store.prepare()
        try await withThrowingTaskGroup(of: Void.self) { group in
            for writer in 0..<2 {
                group.addTask {
                    for _ in 0..<20 {
                        try await store.put("a/b/\(writer)", [1])
                        try await store.delete(["a/b/\(writer)"])
                    }
                }
            }
            try await group.waitForAll()
        }
        #expect(try scratch.names(in: ".uploads") == [])
    }

    @Test func `explains a full disk and missing permissions`() {
        let kinds = [ENOSPC, EDQUOT, EACCES, EROFS, ESTALE].map {
            FolderStore.explain(.init("write", "a", code: $0)).kind
        }
        #expect(kinds == [.full, .full, .refused, .refused, .unavailable])
    }

    @Test func `holds a bounded number of threads if its calls hang`() async throws {
        let (path, gate) = (UUID().uuidString, DispatchSemaphore(value: 0))
        defer { for _ in 0..<BlockingQueue.abandonedMax { gate.signal() } }
        for _ in 0..<BlockingQueue.abandonedMax {
            await failure(.unavailable, saying: "did not answer") {
                try await BlockingQueue(for: path, timeout: .milliseconds(1)).run { gate.wait() }
            }
        }
        await failure(.unavailable) { _ = try await BlockingQueue(for: path).run { 1 } }
        #expect(try await BlockingQueue(for: path + "2").run { 1 } == 1)
    }
}
