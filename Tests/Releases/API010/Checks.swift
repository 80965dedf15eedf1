// Shared by the programs of tools/system/releases. Each stands for applications written against one release, so it is not
// edited when the API changes: what it uses stays, deprecated if necessary.
//
// Functions named `run…` are run and check their results. Those named `compile…` are only compiled.
import Foundation

struct FailedCheck: Error {
    var file: String
    var line: Int
}

func check(_ condition: Bool, file: String = #fileID, line: Int = #line) throws {
    if !condition { throw FailedCheck(file: file, line: line) }
}

/// Runs `body` with a temporary folder, and ends the process with exit code 1 if it throws.
func runChecks(of release: String, _ body: @Sendable (_ folder: String) async throws -> Void) async {
    let folder = FileManager.default.temporaryDirectory.appendingPathComponent("holdfast-release-\(UUID())")
    do {
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: false)
        defer { try? FileManager.default.removeItem(at: folder) }
        try await body(folder.path)
        print("The API of \(release) works.")
    } catch {
        print("The API of \(release) does not work as it did: \(error)")
        exit(1)
    }
}

/// Compiles only if the properties can be set and have exactly this type.
func settable<Root, Value>(_: Root, _: Value.Type, _: WritableKeyPath<Root, Value>...) {}

/// Compiles only if the properties can be set to this value. For types that an application cannot name.
func settable<Root, Value>(_: Root, _: WritableKeyPath<Root, Value>..., to _: Value) {}
