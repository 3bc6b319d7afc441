extension Choice {
  /// What the chosen default port does, if the command could use it although the package's service is set up. The command
  /// must then refuse, unless the port has the service's store. Nil if nothing can take the service's place.
  package func disputedPort(for question: NodeQuestion, on machine: MachineFacts) -> MachineFacts.Port? {
    guard machine.service != nil else { return nil }
    switch node.place {
    case .apiPort: return machine.apiPort.ifUsable(hasTLS: question.hasAPITLS)
    case .storePort: return machine.storePort.ifUsable(hasTLS: question.hasStoreTLS)
    default: return nil
    }
  }
}

extension MachineFacts.Port {
  fileprivate func ifUsable(hasTLS: Bool) -> Self? {
    switch self {
    case .closed: nil
    case .plain: hasTLS ? nil : self
    case .secure: hasTLS ? self : nil
    case .silent: self
    }
  }
}
