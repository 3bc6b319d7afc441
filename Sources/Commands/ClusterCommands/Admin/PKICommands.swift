import ArgumentParser
import CommandSupport
import LeaseholdNodeAccess
import PKI

package struct PKICommand: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "pki", abstract: "Manage a private CA for nodes and clients.",
    subcommands: [Init.self, Issue.self, Revoke.self, Inspect.self])

  package struct Init: ParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "init", abstract: "Create a CA: ca.crt and ca.key. An existing CA is never overwritten.")

    @Option(help: "The CA's folder. It is created if it does not exist.")
    var dir: String
    @Option(help: "The CA's name.")
    var name: String = "Leasehold CA"
    @Option(help: "Days until the CA expires.")
    var days: Int = 3_650

    package init() {}

    package func run() throws {
      let authority = try CertificateAuthority.create(directory: dir, name: name, validDays: days)
      print("wrote \(authority.certificatePath) and \(authority.keyPath)")
    }
  }

  package struct Issue: ParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "issue", abstract: "Issue a certificate: NAME.crt and NAME.key.",
      discussion:
        """
        A server's certificate must name its hosts. With both --server and --client, the certificate is valid for \
        both uses.
        """
    )

    @Option(help: "The CA's folder.")
    var dir: String
    @Option(help: "The certificate's common name, which is also used for the file names.")
    var name: String
    @Option(help: "A host name or IP address of the server (repeatable).")
    var host: [String] = []
    @Flag(help: "Issue a server certificate.")
    var server = false
    @Flag(help: "Issue a client certificate.")
    var client = false
    @Option(help: "Days until the certificate expires.")
    var days: Int = 365
    @Option(help: "Where to write the files (default: the CA's folder).")
    var out: String?
    @Option(help: ArgumentHelp(CertificateRole.help, valueName: "role"))
    var role: CertificateRole?

    package init() {}

    package func validate() throws {
      if !server, !client { throw ValidationError("say what the certificate is for: --server, --client or both") }
      if role != nil, server { throw ValidationError("--role applies only to client certificates: leave out --server") }
    }

    package func run() throws {
      let purpose: CertificatePurpose = server && client ? .peer : server ? .server : .client
      let authority = try CertificateAuthority.load(directory: dir)
      let issued = try authority.issue(
        name: name, purpose: purpose, subjectAlternativeNames: host, validDays: days,
        commonName: role?.commonName(of: name), outputDirectory: out)
      print("wrote \(issued.certificatePath) and \(issued.keyPath)")
      // The authority's folder may be read-only.
      do { try authority.issued.add(issued.certificate, of: name) } catch {
        Console.complain("warning: keep a copy of the certificate to revoke it, because it is not recorded: \(error)")
      }
    }
  }

  package struct Revoke: ParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "revoke", abstract: "Put a certificate on the CA's revocation list, ca.crl.",
      discussion: """
        The earlier certificates with the same name and hosts are revoked too. In a folder of `leasehold cluster init`, \
        all certificates of that machine are. Without --cert the list is signed again unchanged (or an empty one is \
        made), so that it does not expire.
        """)

    @Option(help: "The CA's folder.")
    var dir: String
    @Option(help: "The certificate to be revoked.")
    var cert: String?
    @Option(help: "Days until the list expires.")
    var days: Int = 365

    package init() {}

    package func run() throws {
      let authority = try CertificateAuthority.load(directory: dir)
      let cluster = ClusterFolder(ofAuthority: dir)
      var limits: [String] = []
      if let cert {
        let given = try Certificate.load(cert)[0]
        let revocation = try cluster.map { try Revocation(of: given, in: $0) } ?? Revocation(of: given, by: authority)
        try revocation.carryOut(listValidDays: days)
        let extent = revocation.count > 1 ? " (\(revocation.count) certificates)" : ""
        print("wrote \(authority.revocationListPath): \(given.subject) is revoked\(extent)")
        limits = revocation.limits
      } else {
        print("wrote \(try authority.renewRevocationList(listValidDays: days))")
      }
      let steps = try cluster?.distributeRevocations() ?? [ClusterFolder.listIsNotNamed]
      for line in steps + limits { print(line) }
    }
  }

  package struct Inspect: ParsableCommand {
    package static let configuration = CommandConfiguration(
      commandName: "inspect", abstract: "Say what is in a certificate file.")

    @Argument(help: "A PEM file.")
    var file: String

    package init() {}

    package func run() throws {
      for description in try CertificateDescription.inspect(path: file) { print(description.text()) }
    }
  }

  package init() {}
}

extension CertificateRole: ExpressibleByArgument {
  static let help =
    """
    Limit what the certificate allows. A worker runs jobs: it reports hits and uploads, cleans its own folder, \
    registers itself, asks for confirmations, and holds locks whose names begin with jobs/. \
    An engine may cancel pipelines, decide confirmations, register any \
    service, elect and lock. A runner may report hits and uploads, and evict every entry that is not pinned, also \
    those of other machines. All may read the API and receive events.
    """
}
