import Primitives

/// Which machines are attached, and what is wrong on the other machines of a cluster.
struct FleetDiagnosis {
  let checkup: Checkup

  private static let maxListedNames = 12

  var findings: [Finding] { [attached, silentMembers].compactMap(\.self) + oldReleases + clones + otherProcesses }

  /// The first few of a list.
  static func list(_ names: [String]) -> String {
    let shown = names.prefix(maxListedNames).joined(separator: ", ")
    return names.count > maxListedNames ? "\(shown) and \(names.count - maxListedNames) more" : shown
  }

  /// A sidecar that has just moved may have a session with two members.
  private var machines: [String: [Checkup.Attached]] { Dictionary(grouping: checkup.attached, by: \.name) }

  private var attached: Finding? {
    guard !checkup.attached.isEmpty else { return nil }
    let names = machines.sorted { $0.key < $1.key }.map { name, sessions in
      "\(name) (at \(Set(sessions.map(\.member)).sorted().joined(separator: " and ")))"
    }
    let count = names.count == 1 ? "1 machine is" : "\(Figures.count(Int64(names.count))) machines are"
    return Finding(.well, .cluster, "\(count) attached: \(Self.list(names))")
  }

  private var oldReleases: [Finding] {
    checkup.oldReleases.sorted { $0.key < $1.key }.map { name, version in
      let text = OldestRelease.finding(about: name, version: version)
      return Finding(.fault(.oldRelease), .cluster, text, remedy: OldestRelease.remedy)
    }
  }

  private var silentMembers: Finding? {
    guard checkup.members.contains(where: { $0.state != nil }) else { return nil }
    let names = checkup.members.filter { $0.lag != nil && $0.state == nil }.map(\.name).sorted()
    guard !names.isEmpty else { return nil }
    return Finding(
      .note, .cluster, "the sidecars and subscribers at \(Self.list(names)) are not examined here",
      remedy: "such a member is starting or too busy: run `leasehold doctor` there too")
  }

  private var clones: [Finding] {
    machines.sorted { $0.key < $1.key }.compactMap { name, sessions in
      let count = Set(sessions.compactMap(\.process)).count
      guard count > 1 else { return nil }
      let temporary =
        checkup.isInImage
        ? "start them with --temporary and without a name"
        : "write one folder for all with `leasehold cluster attach NAME --temporary`"
      return Finding(
        .fault(.clonedSidecar), .cluster, "\(count) sidecars are attached under the name \(name)",
        remedy: """
          they displace each other's janitors and subscribers: give each another `name` in its sidecar.yaml, or \
          \(temporary)
          """)
    }
  }

  private var otherProcesses: [Finding] {
    var findings: [Finding] = []
    for member in checkup.members where member.name != checkup.name {
      if let fault = member.state?.refusedReload { findings.append(Diagnosis.refusedReload(fault, on: member.name)) }
      if let difference = member.state?.configDifference { findings.append(difference.finding(on: member.name)) }
      findings += member.state?.disks.compactMap { Diagnosis.fillingDisk($0, on: member.name) } ?? []
      if member.state?.isDiskFull == true, !checkup.store.isDiskFull {
        findings.append(Diagnosis.fullDisk(on: member.name))
      }
    }
    for sidecar in checkup.attached where sidecar.name != checkup.name {
      if let fault = sidecar.refusedReload { findings.append(Diagnosis.refusedReload(fault, on: sidecar.name)) }
      if let difference = sidecar.configDifference { findings.append(difference.finding(on: sidecar.name)) }
    }
    return findings
  }
}

extension Checkup.Cache {
  /// Says what the members' config files disagree about.
  package var disagreementFindings: [Finding] {
    let remedy = "give it the same settings in the config files of all members, and reload them"
    var texts = disagreements.map { disagreement in
      let values = disagreement.values.sorted { $0.key < $1.key }.map { member, value in
        "\(value.isEmpty ? "none" : value) on \(member)"
      }
      return "the members disagree about \(disagreement.setting): \(values.joined(separator: ", "))"
    }
    if !lackingMembers.isEmpty {
      texts.append("its uses are refused at \(FleetDiagnosis.list(lackingMembers)), where it is not configured")
    }
    return texts.map { Finding(.fault(.differentSettings), name, .config, $0, remedy: remedy) }
  }
}
