import ArgumentParser
import PKI

struct PKICommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "pki", abstract: "A private CA for nodes and clients.",
    subcommands: [Init.self, Issue.self, Revoke.self, Inspect.self])

  struct Init: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "init", abstract: "Make a CA: ca.crt and ca.key. Never overwrites one.")

    @Option(help: "The CA's folder; made when missing.")
    var dir: String
    @Option(help: "The CA's name.")
    var name: String = "Leasehold CA"
    @Option(help: "Days until the CA expires.")
    var days: Int = 3_650

    func run() throws {
      let authority = try CertificateAuthority.create(directory: dir, name: name, validDays: days)
      print("wrote \(authority.certificatePath) and \(authority.keyPath)")
    }
  }

  struct Issue: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "issue", abstract: "Issue a certificate: NAME.crt and NAME.key.",
      discussion: "A server's certificate must name its hosts. --server with --client makes one that serves as both.")

    @Option(help: "The CA's folder.")
    var dir: String
    @Option(help: "The common name, and the name of the files.")
    var name: String
    @Option(help: "A host name or IP address of the server (repeatable).")
    var host: [String] = []
    @Flag(help: "For a server.")
    var server = false
    @Flag(help: "For a client.")
    var client = false
    @Option(help: "Days until it expires.")
    var days: Int = 365
    @Option(help: "Where to write the files (default: the CA's folder).")
    var out: String?
    @Option(help: ArgumentHelp(CertificateRole.help, valueName: "role"))
    var role: CertificateRole?

    func validate() throws {
      if !server, !client { throw ValidationError("say what it is for: --server, --client or both") }
      if role != nil, server { throw ValidationError("--role limits a client: leave out --server") }
    }

    func run() throws {
      let purpose: CertificatePurpose = server && client ? .peer : server ? .server : .client
      let issued = try CertificateAuthority.load(directory: dir).issue(
        name: name, purpose: purpose, subjectAlternativeNames: host, validDays: days,
        commonName: role?.commonName(of: name), outputDirectory: out)
      print("wrote \(issued.certificatePath) and \(issued.keyPath)")
    }
  }

  struct Revoke: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "revoke", abstract: "Put a certificate on the CA's revocation list, ca.crl.",
      discussion:
        "Without --cert the list is signed again unchanged (or an empty one is made), so that it does not expire."
    )

    @Option(help: "The CA's folder.")
    var dir: String
    @Option(help: "The certificate to be revoked.")
    var cert: String?
    @Option(help: "Days until the list expires.")
    var days: Int = 365

    func run() throws {
      let authority = try CertificateAuthority.load(directory: dir)
      if let cert {
        let revoked = try Certificate.load(cert)[0]
        print("wrote \(try authority.revoke(revoked, listValidDays: days)): \(revoked.subject) is revoked")
      } else {
        print("wrote \(try authority.renewRevocationList(listValidDays: days))")
      }
      for line in try ClusterFolder(ofAuthority: dir)?.distributeRevocations() ?? [ClusterFolder.listIsNotNamed] {
        print(line)
      }
    }
  }

  struct Inspect: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "inspect", abstract: "Say what is in a certificate file.")

    @Argument(help: "A PEM file.")
    var file: String

    func run() throws {
      for description in try CertificateDescription.inspect(path: file) { print(description.text()) }
    }
  }
}

extension CertificateRole: ExpressibleByArgument {
  static let help = "Limit the certificate: a runner reports use and listens; an engine cancels, confirms and listens."
}
