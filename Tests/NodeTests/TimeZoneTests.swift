import Foundation
import HoldfastNode
import TestSupport
import Testing

@testable import HoldfastClient
@testable import HoldfastEntities

/// Where the rules of time zones come from, and how their files are read.
@Suite(.queued) final class TimeZoneTests {
    private let folder = FileManager.default.temporaryDirectory.appendingPathComponent("zones-\(UUID().uuidString)")

    deinit { try? FileManager.default.removeItem(at: folder) }

    /// A file whose offset is 0 until the first change.
    private static func file(_ rule: String, changes: [(time: Int64, offset: Int32)] = []) -> [UInt8] {
        func bytes(_ number: some FixedWidthInteger) -> [UInt8] { withUnsafeBytes(of: number.bigEndian, Array.init) }
        func header(changes: Int) -> [UInt8] {
            let counts: [Int] = [0, 0, 0, changes, changes + 1, 1]
            return Array("TZif2".utf8) + [UInt8](repeating: 0, count: 15) + counts.flatMap { bytes(UInt32($0)) }
        }
        var file = header(changes: 0) + [UInt8](repeating: 0, count: 7) + header(changes: changes.count)
        file += changes.flatMap { bytes($0.time) } + changes.indices.map { UInt8($0 + 1) }
        for offset in [0] + changes.map(\.offset) { file += bytes(offset) + [0, 0] }
        return file + [0] + Array("\n\(rule)\n".utf8)
    }

    private func write(_ bytes: [UInt8], as name: String) throws {
        let path = folder.appendingPathComponent(name)
        try FileManager.default.createDirectory(at: path.deletingLastPathComponent(), withIntermediateDirectories: true)
        try Data(bytes).write(to: path)
    }

    private static func seconds(_ text: String) throws -> Int64 {
        try #require(Moment(iso8601: text)).milliseconds / 1_000
    }

    @Test func `cron and days follow the machine's files`() async {
        await #expect(processExitsWith: .success) {
            let tests = TimeZoneTests()
            try tests.write(TimeZoneTests.file("<+05>-5"), as: "America/Vancouver")
            setenv("TZDIR", tests.folder.path, 1)
            let now = try #require(Moment(iso8601: "2027-01-01T20:00:00Z"))
            let due = try Schedule(cron: "0 3 * * *", zone: "America/Vancouver").next(after: now)
            #expect(due == Moment(iso8601: "2027-01-02T03:00:00+05:00"))
            #expect(now.day(in: "America/Vancouver") == "2027-01-02")
            withExtendedLifetime(tests) {}
        }
    }

    @Test func `listed changes come first, and the rule after the last`() throws {
        let file = try ZoneFile(Self.file("<+03>-3", changes: [(-100, -3_600), (100, 10_800)]))
        #expect([-101, -100, 99, 100, 1 << 37].map(file.offset) == [0, -3_600, -3_600, 10_800, 10_800])
        #expect(try ZoneFile(Self.file("", changes: [(0, 60)])).offset(at: 1 << 37) == 60)
    }

    /// A rule, the time of a change, and the minutes ahead of UTC before and after it.
    private static let changes: [(String, String, Int64, Int64)] = [
        ("CET-1CEST,M3.5.0,M10.5.0/3", "2040-03-25T01:00:00Z", 60, 120),
        ("CET-1CEST,M3.5.0,M10.5.0/3", "9999-10-31T01:00:00Z", 120, 60),
        ("IST-1GMT0,M10.5.0,M3.5.0/1", "2040-10-28T01:00:00Z", 60, 0),
        ("<+1030>-10:30<+11>-11,M10.1.0,M4.1.0", "2040-03-31T15:00:00Z", 660, 630),
        ("<-02>2<-01>,M3.5.0/-1,M10.5.0/0", "2040-03-25T01:00:00Z", -120, -60),
        ("EET-2EEST,M3.4.4/50,M10.4.4/50", "2040-03-24T00:00:00Z", 120, 180),
        ("AAA0BBB,J60/0,J300", "2040-03-01T00:00:00Z", 0, 60),
        ("AAA0BBB,59/0,300", "2040-02-29T00:00:00Z", 0, 60),
        ("EST5EDT,0/0,J365/25", "2041-01-01T05:00:00Z", -240, -240),
    ]

    @Test(arguments: changes)
    func `a rule gives the changes of later years`(text: String, time: String, before: Int64, after: Int64) throws {
        let (rule, time) = (try #require(ZoneRule(text)), try Self.seconds(time))
        #expect([time - 1, time].map(rule.offset) == [before * 60, after * 60])
    }

    @Test(arguments: [
        "CET", "1", "CET-24", "<+03-3", "CET-1CEST", "CET-1CEST,M3.5.0", "CET-1CEST,M13.5.0,M10.5.0", "A-23B,1,2",
        "CET-1CEST,J0,J5", "CET-1CEST,1/168,2", "CET-1CEST,1,2 ", "CET-99999999999999999999", "CET-1:60",
    ])
    func `an invalid rule is refused`(text: String) {
        #expect(throws: ZoneFile.Flaw.self) { try ZoneFile(Self.file(text)) }
    }

    @Test func `a file that is cut off is refused, and no changed byte gives an impossible offset`() {
        let whole = Self.file("CET-1CEST,M3.5.0,M10.5.0/3", changes: [(-100, 7_200), (100, 3_600)])
        for position in whole.indices {
            #expect(throws: ZoneFile.Flaw.self) { try ZoneFile(Array(whole[..<position])) }
            for byte: UInt8 in [0, 1, 0x39, 0x7F, 0x80, 0xFF] {
                var bytes = whole
                bytes[position] = byte
                guard let file = try? ZoneFile(bytes) else { continue }
                #expect([-1 << 36, 0, 1 << 38].map(file.offset).allSatisfy(ZoneRule.offsets.contains))
            }
        }
    }

    @Test func `a zone whose file is missing or damaged has the built-in rules`() throws {
        try write(Self.file("<+05>-5").dropLast(), as: "Asia/Tokyo")
        try write(Self.file("<+05>-5"), as: "Asia/Dubai")
        try write(Array("# version 2031a\n".utf8), as: "tzdata.zi")
        let zones = ZoneDatabase(folder: folder.path)
        let hours = ["Asia/Tokyo", "Asia/Shanghai", "Asia/Dubai"].map { zones.offset(of: $0).map { $0(0) / 3_600 } }
        #expect(hours == [9, 8, 5])
        let survey = zones.survey()
        #expect(survey.usable == 1 && survey.version == "2031a")
        #expect(survey.flaws == ["Asia/Tokyo": "its last line is missing"])
    }

    @Test func `a changed file takes effect without a restart, unless it is damaged`() throws {
        let zones = ZoneDatabase(folder: folder.path, rereadAfter: .zero)
        for (rule, hours) in [("<+05>-5", Int64(5)), ("<+06>-6", 6), ("?", 6)] {
            try write(Self.file(rule), as: "Asia/Tokyo")
            #expect(zones.offset(of: "Asia/Tokyo")?(0) == hours * 3_600)
        }
    }

    @Test func `a name reaches only the files of zones that every node knows`() throws {
        for name in ["beyond", "zones/localtime", "zones/Mars/Olympus", "zones/GMT+1/a", "zones/Asia/Tokyo"] {
            try write(Self.file("<+05>-5"), as: name)
        }
        let zones = ZoneDatabase(folder: folder.path + "/zones")
        let names = [
            "../beyond", "GMT+1/../../beyond", folder.path + "/beyond", "localtime", "Mars/Olympus", "Asia", "",
            "Asia/Tokyo\0",
        ]
        for name in names { #expect(zones.offset(of: name)?(0) != 5 * 3_600, "\(name)") }
    }
}
