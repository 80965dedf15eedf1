import HoldfastNode
import HoldfastPrimitives

/// How a file spells the dates that its keys are made from. A spreadsheet that rewrites them changes the keys.
///
/// Clusters keep these phrases, so they must not change. They contain none of the file's values.
struct DateSpelling: Sendable {
    /// What one column's values have shown.
    struct Column: Codable, Sendable {
        /// For each aspect, such as the order of day and month, the phrases for what was seen. A value shows only some.
        var aspects: [String: Set<String>] = [:]

        var hasDates: Bool { aspects["form"] != [DateSpelling.noDate] }
    }

    /// By the folded names of the columns.
    private(set) var columns: [String: Column] = [:]
    /// By the columns' names. It saves work, as most values repeat, and most columns have no dates.
    private var lastValues: [String: [UInt8]?] = [:]

    private static let noDate = "not as dates"
    private static let months = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"]

    mutating func add(_ parsed: ParsedLine) {
        for cell in parsed.cells where cell.column.keyName != nil && !cell.column.role.isUsed {
            let text = cell.text
            guard !text.isEmpty, lastValues[cell.column.name, default: []].map({ $0 != text }) == true else { continue }
            let (name, aspects) = (NearestName.folded(cell.column.name), Self.aspects(of: text))
            lastValues.updateValue(aspects == nil ? nil : text, forKey: cell.column.name)
            if aspects == nil { columns[name] = Column(aspects: ["form": [Self.noDate]]) }
            for (aspect, phrase) in aspects ?? [:] {
                columns[name, default: Column()].aspects[aspect, default: []].insert(phrase)
            }
        }
    }

    /// Nil unless the value is a day or a month, which a time may follow.
    private static func aspects(of value: [UInt8]) -> [String: String]? {
        var rest = String(decoding: value, as: UTF8.self)[...]
        var (form, parts) = ("", [Substring]())
        repeat {
            let gap = String(rest.prefix { !parts.isEmpty && "-/., ".contains($0) })
            rest = rest.dropFirst(gap.count)
            let part = rest.first?.isNumber == true ? rest.prefix(while: \.isNumber) : rest.prefix(while: \.isLetter)
            let isYear = part.count == 4 && (1_900...2_199).contains(Int(part) ?? 0)
            let isMonth = months.contains { part.lowercased().hasPrefix($0) } && part.count <= 9
            guard isYear || isMonth || (part.count <= 2 && Int(part) != nil), parts.isEmpty || !gap.isEmpty else {
                return nil
            }
            form += gap + (isYear ? "YYYY" : isMonth ? "MONTH" : "N")
            parts.append(part)
            rest = rest[part.endIndex...]
        } while parts.count < 3 && !rest.isEmpty
        let numbers = parts.map { Int($0) ?? 0 }
        let isMonth = form.contains("MONTH") || (form.contains("YYYY") && numbers.contains { (1...12).contains($0) })
        guard parts.count == 3 ? isMonth || parts[2].count == 2 : parts.count == 2 && isMonth else { return nil }
        var aspects: [String: String] = [:]
        if let gap = rest.first {
            let time = rest.dropFirst().prefix { $0.isNumber || $0 == ":" }
            let clock = time.split(separator: ":")
            guard "T ".contains(gap), clock.count > 1 else { return nil }
            form += "\(gap)hh:mm" + (clock.count > 2 ? ":ss" : "")
            if (0...9).contains(Int(clock[0]) ?? 10) {
                aspects["zero hour"] = "\(clock[0].count == 1 ? "without" : "with") leading zeros in their hours"
            }
            // Exporters choose the precision for each file, and differ in how they write UTC.
            let fraction = rest[time.endIndex...].prefix { $0.isNumber || $0 == "." || $0 == "," }
            aspects["fraction"] = "with \(counted(fraction.count(where: \.isNumber), "decimal")) in their seconds"
            let zone = rest[fraction.endIndex...].prefix(6).prefix { $0.isNumber || "Z+-:".contains($0) }
            let pattern = String(zone.map { $0.isNumber ? "N" : $0 == "-" ? "+" : $0 })
            aspects["zone"] = zone.isEmpty ? "without a zone" : "with a zone as \(pattern)"
        }
        aspects["form"] = "as \(form)"
        for (position, part) in parts.enumerated() where (1...9).contains(numbers[position]) {
            aspects["zero \(position)"] = part.count == 1 ? "without leading zeros" : "with leading zeros"
        }
        if parts.count == 3, let day = numbers.prefix(2).firstIndex(where: (13...31).contains), numbers[0] < 100 {
            aspects["order"] = day == 0 ? "with the day first" : "with the month first"
        }
        return aspects
    }
}
