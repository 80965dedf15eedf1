internal import Foundation
internal import Synchronization

/// The rules of time zones: from the machine's files, which its updates keep current, or else those built into
/// Foundation.
///
/// Foundation alone decides which names exist, so that every node of a program can continue another's timers.
package final class ZoneDatabase: Sendable {
    package static let machine = ZoneDatabase(
        folder: ProcessInfo.processInfo.environment["TZDIR"].flatMap { $0.isEmpty ? nil : $0 } ?? "/usr/share/zoneinfo")

    package let folder: String
    private let rereadAfter: Duration
    /// Nil for a zone whose file is damaged. Names without a file have no entry, which bounds the table.
    private let files = Mutex<[String: (file: ZoneFile?, readAt: ContinuousClock.Instant)]>([:])

    /// The largest files have 4 KiB.
    private static let fileBytesMax = 64 << 10

    /// - Parameter rereadAfter: how soon a changed file takes effect.
    package init(folder: String, rereadAfter: Duration = .seconds(60)) {
        self.folder = folder
        self.rereadAfter = rereadAfter
    }

    /// How many seconds the zone's clocks are ahead of UTC at a time in seconds since 1970; nil if there is no such
    /// zone.
    package func offset(of name: String) -> ((_ time: Int64) -> Int64)? {
        guard let builtIn = TimeZone(identifier: name) else { return nil }
        if let file = file(of: name) { return file.offset }
        return { Int64(builtIn.secondsFromGMT(for: Date(timeIntervalSince1970: TimeInterval($0)))) }
    }

    /// Never waits for the lock: in a forked trial, the thread that held it is gone.
    private func file(of name: String) -> ZoneFile? {
        let now = ContinuousClock.now
        let known = files.withLockIfAvailable { $0[name] } ?? nil
        if let known, now - known.readAt < rereadAfter { return known.file }
        var file: ZoneFile?
        do throws(ZoneFile.Flaw) {
            guard let bytes = try bytes(of: name) else { return nil }
            file = try ZoneFile(bytes)
        } catch {
            // Rules that were read stay, as the process may only be short of file descriptors.
            file = known?.file
        }
        files.withLockIfAvailable { [file] in $0[name] = (file, now) }
        return file
    }

    /// Nil if the folder has no file for that name.
    private func bytes(of name: String) throws(ZoneFile.Flaw) -> [UInt8]? {
        // Names come from callers. Without dots, none leads out of the folder.
        guard name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "/_+-".contains($0)) }) else { return nil }
        return try start(ofFile: name)
    }

    private func start(ofFile name: String) throws(ZoneFile.Flaw) -> [UInt8]? {
        let descriptor = open("\(folder)/\(name)", O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        if descriptor < 0, [ENOENT, ENOTDIR, ENAMETOOLONG].contains(errno) { return nil }
        guard descriptor >= 0 else { throw ZoneFile.Flaw(reason: String(cString: strerror(errno))) }
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: Self.fileBytesMax)
        let count = read(descriptor, &bytes, Self.fileBytesMax)
        guard count >= 0 else { throw ZoneFile.Flaw(reason: String(cString: strerror(errno))) }
        return Array(bytes[..<count])
    }

    // MARK: Diagnosis

    /// Which rules a process would use.
    package struct Survey: Sendable {
        package var folder: String
        /// Releases of the tz database, such as `2025b`. The folder may not name its own.
        package var version: String?
        package var builtInVersion: String
        /// The number of zones with a usable file.
        package var usable = 0
        /// Why the other files cannot be used, by zone.
        package var flaws: [String: String] = [:]
    }

    /// Reads the file of each zone.
    package func survey() -> Survey {
        var survey = Survey(folder: folder, version: version, builtInVersion: TimeZone.timeZoneDataVersion)
        // Foundation's list lacks other names of the same zones, such as US/Pacific.
        let found = FileManager.default.subpaths(atPath: folder + "/") ?? []
        for name in Set(TimeZone.knownTimeZoneIdentifiers + found) where TimeZone(identifier: name) != nil {
            do throws(ZoneFile.Flaw) {
                if try bytes(of: name).map(ZoneFile.init) != nil { survey.usable += 1 }
            } catch {
                survey.flaws[name] = error.reason
            }
        }
        return survey
    }

    /// From `# version 2025b` on Linux, or `2025b` on macOS.
    private var version: String? {
        guard let text = (try? start(ofFile: "tzdata.zi")) ?? (try? start(ofFile: "+VERSION")) else { return nil }
        let line = String(decoding: text.prefix(40).prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self)
        return line.split(separator: " ").last.flatMap { $0.first?.isNumber == true ? String($0) : nil }
    }
}
