/// How advice spells the optional declarations of an entity.
///
/// A static property of another type, such as `static let version = 2`, does not satisfy the requirement, so Swift
/// silently uses the default. Holdfast cannot see such a property at run time. So whatever asks an author to declare
/// one also names its type, in case the author has declared it already.
package enum EntityDeclaration {
    package static let upcasts = spelled("upcasts: Upcasts")
    package static let commands = spelled("commands: Commands<Self>")
    package static let queries = spelled("queries: Queries<Self>")

    package static func version(after current: UInt32) -> String { spelled("version: UInt32 = \(UInt64(current) + 1)") }

    private static func spelled(_ declaration: String) -> String {
        "`static let \(declaration)` (without that type, Swift ignores it)"
    }
}
