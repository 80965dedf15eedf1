import HoldfastBuiltIn
import HoldfastS3

/// The `holdfast` binary.
@main
struct Binary {
    static var program: Program {
        var program = Program.holdfast
        // Only here, as they need swift-crypto, which builds a BoringSSL of its own.
        program.commands.append(CertificatesCommand.self)
        return program
    }

    static func main() async {
        S3Support.enable()
        await program.main()
    }
}
