import Logging
import Wire

extension ClientTLSFiles {
  package convenience init(
    configuration: EtcdClientConfiguration.TLS, logger: Logger,
    revocations: @escaping @Sendable () -> [UInt8]? = { nil }
  ) {
    var choices = Choices(
      authoritiesFile: configuration.authoritiesFile, certificateFile: configuration.certificateFile,
      keyFile: configuration.keyFile)
    choices.serverName = configuration.serverName
    choices.skipsVerification = configuration.skipsVerification
    self.init(choices, logger: logger, revocations: revocations)
  }
}
