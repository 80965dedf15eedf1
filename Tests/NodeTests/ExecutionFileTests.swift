import Foundation
import HoldfastEngine
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastNode

@Suite(.queued) struct ExecutionFileTests {
    private let session = RequestID.session(SessionRequest(client: .max, opened: -5, number: 7, acknowledgedBelow: 3))

    private func folder() throws -> String {
        let path = NSTemporaryDirectory() + "/holdfast-execution-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
        return path
    }

    private func begin(
        _ recorder: ExecutionFile, _ step: Execution.Step = .command, entity: [UInt8] = [65], request: RequestID? = nil
    ) {
        recorder.begin(
            step, kind: "fragile", entity: entity, name: "break", payload: Array("{}".utf8), request: request)
    }

    @Test(arguments: [Execution.Step.command, .query, .load])
    func `the next process finds the last execution, as do those that start soon after`(
        step: Execution.Step
    ) throws {
        let folder = try folder()
        defer { try? FileManager.default.removeItem(atPath: folder) }
        for request in [session, .key(Array("order-17".utf8)), nil] {
            let (recorder, _) = try #require(ExecutionFile.load(from: folder))
            begin(recorder, step, entity: Array("cup ☕️".utf8), request: request)
            let (_, found) = try #require(ExecutionFile.load(from: folder))
            let payload = step == .load ? 0 : Execution.digest(Array("{}".utf8))
            let execution = Execution(
                step, kind: "fragile", entity: Array("cup ☕️".utf8), name: "break", payload: payload)
            #expect(found == LastExecution(execution, request: request))
            #expect(try #require(ExecutionFile.load(from: folder)).found == found)
        }
    }

    @Test func `a finished execution is not found, and leaves no trace`() throws {
        let folder = try folder()
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let (recorder, _) = try #require(ExecutionFile.load(from: folder))
        for id in ["jane-doe-1974", "j"] {
            begin(recorder, entity: Array(id.utf8), request: .key(Array("order of jane-doe".utf8)))
            recorder.end(wasExecuted: true)
        }
        #expect(
            try Data(contentsOf: URL(fileURLWithPath: folder + "/" + ExecutionFile.fileName)).range(
                of: Data("jane-doe".utf8)) == nil)
        #expect(try #require(ExecutionFile.load(from: folder)).found == nil)
    }

    /// As btrfs does on a full disk, the system refuses a store into a page that the file does not have.
    @Test func `a file that refuses writes loses neither the process nor the record`() throws {
        let folder = try folder()
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let (recorder, _) = try #require(ExecutionFile.load(from: folder))
        begin(recorder, entity: Array("cup".utf8))
        try #require(truncate(folder + "/" + ExecutionFile.fileName, 0) == 0)
        recorder.end(wasExecuted: true)
        begin(recorder, entity: Array("glass".utf8))
        #expect(try #require(ExecutionFile.load(from: folder)).found?.execution.entity == Array("glass".utf8))
    }

    @Test func `a command that a process of release 0.1 was deciding is found`() throws {
        let folder = try folder()
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var bytes: [UInt8] = [1]
        for field in ["fragile", "cup", "break"] { bytes += [UInt8(field.utf8.count), 0] + Array(field.utf8) }
        bytes += [2, 3, 0] + Array("k-1".utf8)
        bytes += [UInt8](repeating: 0, count: 4_096 - bytes.count)
        try Data(bytes).write(to: URL(fileURLWithPath: folder + "/" + ExecutionFile.fileName))
        let found = try #require(ExecutionFile.load(from: folder)).found
        #expect(found?.execution.entity == Array("cup".utf8) && found?.execution.name == "break")
        #expect(found?.request == .key(Array("k-1".utf8)))
    }

    @Test(arguments: UInt8(1)...4)
    func `no content of the file is read or written outside of its page`(step: UInt8) throws {
        let folder = try folder()
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try Data([step] + [UInt8](repeating: 0xFF, count: 4_095)).write(
            to: URL(fileURLWithPath: folder + "/" + ExecutionFile.fileName))
        let (recorder, found) = try #require(ExecutionFile.load(from: folder))
        #expect(found != nil)
        let long = [UInt8](repeating: 66, count: 10_000)
        begin(recorder, entity: long, request: .key(long))
        #expect(try #require(ExecutionFile.load(from: folder)).found != nil)
    }
}
