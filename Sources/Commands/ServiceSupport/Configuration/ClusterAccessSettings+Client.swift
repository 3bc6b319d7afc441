import EtcdClient
import LeaseholdSettings

extension ClusterAccessSettings {
  package var clientConfiguration: EtcdClientConfiguration {
    get throws {
      var configuration = try EtcdClientConfiguration(endpoints: endpoints)
      configuration.tls = EtcdClientConfiguration.TLS(
        authoritiesFile: authoritiesFile, certificateFile: certificateFile, keyFile: keyFile)
      configuration.tls.skipsVerification = skipsVerification
      configuration.credentials = user.map { .init(user: $0.name, password: $0.password) }
      configuration.dialTimeout = .milliseconds(dialTimeoutMilliseconds)
      configuration.requestTimeout = .milliseconds(requestTimeoutMilliseconds)
      return configuration
    }
  }
}
