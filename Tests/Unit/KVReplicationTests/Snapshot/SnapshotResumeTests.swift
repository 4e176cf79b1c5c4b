import KVBase
import KVEnvironment
import KVSimulation
import Testing

@testable import KVReplication
@testable import KVTransport

/// A snapshot transfer over a fake connection that drops the messages chosen by the test.
///
/// SENDABLE: the simulator runs in one thread.
final class Transfer: @unchecked Sendable {
    let world: SimulatedWorld
    let disk = SimulatedFileSystem(seed: 4)
    let home: SimulatedScheduler
    let pool: SimulatedWorkerPool
    private(set) var manifest: SnapshotManifest
    private(set) var folder = "/out"
    private var number: UInt64 = 1
    var sender: SnapshotSender?
    var receiver: SnapshotReceiver?
    var isDelivered = false
    var failures: [String] = []
    var sentCount = 0
    /// Decides whether the nth chunk sent is delivered; resent chunks count too.
    var arrives: (Int) -> Bool = { _ in true }
    /// Decides whether the receiver's nth reply is delivered.
    var isHeard: (Int) -> Bool = { _ in true }
    /// Whether table UIDs are left out, as if the sender or the receiver ran an older release.
    var isOneOld = false
    private var answerCount = 0
    static let size = 10_000

    init() throws {
        world = SimulatedWorld(seed: 9)
        let domain = SimulatedDomain("n1")
        home = world.makeScheduler("home", in: domain)
        pool = world.makeWorkerPool("pool", in: domain)
        try disk.createDirectory("/out")
        try disk.createDirectory("/out/0")
        for name in ["a", "b"] { try disk.replace("/out/0/" + name, with: Self.content(name)) }
        try disk.replace("/out/0/empty", with: [])
        manifest = SnapshotManifest(
            index: 5,
            term: 2,
            membership: [1],
            parts: [
                .init(
                    shard: ShardID(0),
                    epoch: Epoch(1),
                    files: [
                        .init(name: "a", size: UInt64(Self.size)), .init(name: "empty", size: 0),
                        .init(name: "b", size: UInt64(Self.size)),
                    ]
                )
            ]
        )
    }

    static func content(_ name: String) -> [UInt8] { (0..<size).map { UInt8(truncatingIfNeeded: $0 * 7 + name.count) } }

    /// Starts sending another snapshot, to a restarted receiver.
    func begin(_ manifest: SnapshotManifest, in folder: String) {
        sender?.end()
        (sender, receiver, isDelivered, sentCount) = (nil, nil, false, 0)
        (self.manifest, self.folder) = (manifest, folder)
        number += 1
        start()
    }

    func makeReceiver() {
        receiver = SnapshotReceiver(
            group: GroupID(1),
            transfer: number,
            sender: NodeID(1),
            folder: "/in",
            tables: ReceivedSSTables(disk, ofGroupIn: "/group"),
            fileSystem: disk,
            workers: pool,
            home: home,
            now: world.now,
            report: { [self] progress in
                if progress.state == .refused { failures.append(progress.reason) }
                answerCount += 1
                guard isHeard(answerCount) else { return }
                home.execute { [self] in
                    sender?.progressed(chunks: progress.chunks, held: progress.heldFiles, now: world.now)
                }
            }
        )
    }

    func start() {
        let sender = SnapshotSender(
            group: GroupID(1),
            transfer: number,
            target: NodeID(2),
            manifest: manifest,
            folder: folder,
            chunkBytes: 1_000,
            fileSystem: disk,
            workers: pool,
            home: home,
            now: world.now,
            send: { [self] chunk in
                sentCount += 1
                guard arrives(sentCount) else { return true }
                var chunk = chunk
                if isOneOld { chunk.tableUIDs = [] }
                let sent = chunk
                home.execute { [self] in
                    if let receiver { receiver.receive(sent, now: world.now) } else { forgotten(sent) }
                }
                return true
            },
            delivered: { [self] in isDelivered = true },
            failed: { [self] in failures.append("\($0)") }
        )
        self.sender = sender
        home.execute {
            sender.begin()
            sender.sendMore()
        }
    }

    /// Answers like a node that has forgotten the transfer.
    private func forgotten(_ chunk: SnapshotChunk) {
        guard chunk.file == SnapshotManifest.fileName else {
            return sender?.progressed(chunks: 0, held: [], now: world.now) ?? ()
        }
        makeReceiver()
        receiver?.receive(chunk, now: world.now)
    }

    /// Advances time, and ticks the sender once a second as a node does.
    func pass(seconds: Int) {
        for _ in 0..<seconds {
            _ = home.schedule(afterNanoseconds: 1_000_000_000) { [self] in sender?.tick(now: world.now) }
            world.runUntilIdle()
        }
    }

    func expectWhole() throws {
        #expect(failures == [])
        #expect(isDelivered)
        #expect(receiver?.isComplete == true)
        for name in ["a", "b"] { #expect(try disk.readAll("/in/0/" + name) == Self.content(name)) }
        #expect(try disk.readAll("/in/0/empty") == [])
    }
}

@Suite struct `a snapshot on its way` {
    @Test func `arrives whole, each chunk once`() throws {
        let transfer = try Transfer()
        transfer.start()
        transfer.world.runUntilIdle()
        try transfer.expectWhole()
        #expect(transfer.sentCount == 22)
    }

    @Test(arguments: 1...22)
    func `goes on if a connection lost a chunk`(_ lost: Int) throws {
        let transfer = try Transfer()
        transfer.arrives = { $0 != lost }
        transfer.start()
        transfer.pass(seconds: 6)
        try transfer.expectWhole()
        // At most one window of 8 chunks is resent, not the whole snapshot.
        #expect(transfer.sentCount <= 22 + 8)
    }

    @Test(arguments: [(300, 49), (3_000, 16)] as [(Int, UInt64)])
    func `goes on if the chunk size changes while answers are lost`(chunkBytes: Int, chunks: UInt64) throws {
        let transfer = try Transfer()
        transfer.isHeard = { $0 < 3 }
        transfer.start()
        transfer.world.runUntilIdle()
        transfer.sender?.chunkBytes = chunkBytes
        transfer.isHeard = { _ in true }
        transfer.pass(seconds: 6)
        try transfer.expectWhole()
        // The manifest and the first nine chunks keep the old chunk size. After them come 1,000 bytes, an empty file,
        // and 10,000 bytes.
        #expect(transfer.receiver?.chunks == chunks)
    }

    @Test(arguments: 1...22)
    func `goes on if a connection lost an answer`(_ lost: Int) throws {
        let transfer = try Transfer()
        transfer.isHeard = { $0 != lost }
        transfer.start()
        transfer.pass(seconds: 6)
        try transfer.expectWhole()
        #expect(transfer.sentCount <= 22 + 8)
    }

    @Test func `goes on if a connection lost all that was on its way, again and again`() throws {
        let transfer = try Transfer()
        transfer.arrives = { $0 % 20 < 6 }
        transfer.start()
        transfer.pass(seconds: 60)
        try transfer.expectWhole()
    }

    @Test func `begins again for a receiver that restarted, with the same snapshot`() throws {
        let transfer = try Transfer()
        transfer.arrives = { $0 < 12 }
        transfer.start()
        transfer.world.runUntilIdle()
        #expect(!transfer.isDelivered)
        transfer.receiver = nil
        transfer.arrives = { _ in true }
        transfer.pass(seconds: 6)
        try transfer.expectWhole()
    }
}
