import Foundation
import HoldfastPrimitives
import HoldfastShards
import TestSupport
import Testing

/// Gives every decoder of external bytes valid messages that are cut off at every byte, or have one bit flipped.
/// `tools/fuzz` continues from there.
@Suite(.queued) struct DecoderTests {
    /// The seeds, and interesting inputs that fuzzing found.
    private func corpus(_ target: FuzzTarget) throws -> [[UInt8]] {
        let folder = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appendingPathComponent(
            "Corpus/\(target.rawValue)")
        guard FileManager.default.fileExists(atPath: folder.path) else { return target.seeds }
        let files = try FileManager.default.contentsOfDirectory(atPath: folder.path).sorted()
        return target.seeds + (try files.map { [UInt8](try Data(contentsOf: folder.appendingPathComponent($0))) })
    }

    @Test(arguments: FuzzTarget.allCases)
    func `valid input survives a round trip`(target: FuzzTarget) throws {
        for seed in target.seeds { #expect(throws: Never.self) { try target.run(seed) } }
    }

    @Test func `a checkpoint of each format is read whole`() throws {
        let seeds = FuzzTarget.checkpoint.seeds
        #expect(seeds.map(\.first) == [1, 2, 3, 4, 5])
        let read = try seeds.map { try ShardCheckpoint(encoded: $0) }
        #expect(read.map { $0.encoded() } == FuzzTarget.checkpoint.checkpoints.map { $0.encoded() })
        #expect(read.last?.work.count == 3 && read.last?.tombstones.count == 2)
    }

    @Test(arguments: FuzzTarget.allCases)
    func `truncated, extended or flipped bytes are refused, or decode consistently`(target: FuzzTarget) throws {
        for sample in try corpus(target) {
            check(target, sample)
            // Each attempt at a conversation starts a whole node.
            let step = target == .connection ? 29 : 1
            for count in stride(from: 0, to: sample.count, by: step) { check(target, Array(sample[..<count])) }
            for byte in [UInt8](0...9) + [127, 128, 255] { check(target, sample + [byte]) }
            for place in stride(from: 0, to: sample.count, by: step) where sample.count < 512 || target == .connection {
                for bit in 0..<8 {
                    var flipped = sample
                    flipped[place] ^= 1 << UInt8(bit)
                    check(target, flipped)
                }
            }
        }
    }

    /// In these, the start of a valid input can be valid itself.
    private static let openEnded: Set<FuzzTarget> = [
        .json, .note, .positions, .frames, .connection, .load, .listing, .expression,
    ]

    @Test(arguments: FuzzTarget.allCases.filter { !openEnded.contains($0) })
    func `no truncated message is accepted`(target: FuzzTarget) {
        for seed in target.seeds {
            for count in 0..<seed.count {
                #expect(throws: (any Error).self, "\(count) of \(seed.count) bytes") {
                    try target.run(Array(seed[..<count]))
                }
            }
        }
    }

    /// Any input may be refused, but must not trap or have two meanings.
    private func check(_ target: FuzzTarget, _ bytes: [UInt8]) {
        do { try target.run(bytes) } catch let error as FuzzTarget.Ambiguous { Issue.record("\(error)") } catch {}
    }
}
