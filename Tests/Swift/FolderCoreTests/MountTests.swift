import FolderCore
import Testing

@Suite struct MountTests {
  private static func words(_ line: String) -> [String] { line.split(separator: " ").map(String.init) }

  /// The place of /mnt/d/c on the last of these mounts, or on the system's disk.
  private func place(_ mounts: [String], identity: String = "new") throws -> MountPlace {
    let table = (["1 0 8:1 / /"] + mounts).compactMap { MountPlace.Line(words: Self.words($0)) }
    return try #require(MountPlace(path: "/mnt/d/c", identity: identity, mountID: "\(table.count)", in: table))
  }

  @Test(
    "A bare mount point is told from another disk",
    arguments: [
      ([], true),
      (["2 1 8:3 / /mnt"], true),
      (["2 1 8:1 /mnt/d/c /mnt/d/c"], true),
      (["2 1 8:9 /host/volume /mnt/d"], true),
      (["2 1 8:3 / /mnt/d"], false),
      (["2 1 8:3 / /mnt/d", "3 2 8:3 /c /mnt/d/c"], false),
      (["2 1 0:40 / /mnt/d/c"], false),
    ] as [([String], Bool)])
  func bare(mounts: [String], isBare: Bool) throws {
    let home = try place(["2 1 8:2 / /mnt/d"], identity: "home")
    #expect(try place(mounts).isBare(insteadOf: home) == isBare)
    #expect(try place(mounts, identity: "home").isBare(insteadOf: home) == false)
  }

  @Test(
    "A subvolume of btrfs counts like a disk, wherever it is bound",
    arguments: [
      ("/@cache/c", "/@cache", "2 1 8:9 /host/volume/c /mnt/d/c", true),
      ("/@cache/c", "/@cache", "2 1 0:50 /@/host/c /mnt/d/c rw - btrfs /dev/a rw,subvolid=256,subvol=/@", true),
      ("/@cache", "/@cache", "2 1 8:9 /host/volume /mnt/d/c", true),
      (#"/a,\040b/c"#, #"/a,\040b"#, "2 1 8:9 /host/volume/c /mnt/d/c", true),
      ("/@cache/c", "/@cache", "2 1 8:9 /host/other /mnt/d/c", false),
      ("/@cache/c", "/@cache", "2 1 8:9 /c /mnt/d/c", false),
      ("/@cache", "/@cache", "2 1 0:50 /@new /mnt/d/c rw - btrfs /dev/b rw,subvolid=257,subvol=/@new", false),
    ])
  func subvolume(source: String, subvolume: String, mount: String, isBare: Bool) throws {
    let line = "2 1 0:40 \(source) /mnt/d/c rw - btrfs /dev/b rw,subvolid=256,subvol=\(subvolume)"
    #expect(try place([mount]).isBare(insteadOf: place([line], identity: "home")) == isBare)
  }

  @Test("Only a folder that is bound from a bare mount point needs more than its disk")
  func remedyForBindMount() throws {
    let home = try place(["2 1 8:2 / /mnt/d"], identity: "home")
    #expect(try place([]).remedy(toReach: home) == "mount the disk")
    #expect(try place(["2 1 8:9 /host/volume /mnt/d"]).remedy(toReach: home).contains("restart the container"))
  }

  @Test(
    "/etc/fstab names a missing disk only on the way to the folder",
    arguments: [
      ("UUID=1 /mnt/d/ ext4 nofail", true), ("UUID=1 /mnt/d ext4 rw,noauto", false),
      ("#UUID=1 /mnt/d ext4 nofail", false), ("UUID=1 /mnt/e ext4 nofail", false), ("UUID=1 / ext4 rw", false),
      ("/swap none swap sw", false), ("tmpfs /mnt/d tmpfs size=1G", false),
    ])
  func fstab(line: String, isMissing: Bool) throws {
    let listed = try place([]).onMissingDisk(of: [Self.words(line)])
    #expect((listed != nil) == isMissing)
    #expect(try place(["2 1 8:2 / /mnt/d"]).onMissingDisk(of: [Self.words(line)]) == nil)
  }

  @Test("The text of a place keeps any name, and a part of it is refused")
  func text() throws {
    let odd = try place([#"2 1 8:2 /a\040b\012\134040 /mnt/d"#])
    #expect(MountPlace(text: odd.text) == odd)
    #expect(MountPlace(text: String(odd.text.dropLast())) == nil)
  }

  @Test("The wait for a disk lasts for the TTL and at least a week, unless its first scan finds most files")
  func wait() {
    let day = FileTimes.dayMilliseconds
    var wait = MountWait(.scan, at: 0)
    #expect(wait.goesOn(absentCount: 1, foundCount: 9, ttlMilliseconds: 1, at: 6 * day))
    #expect(wait.goesOn(absentCount: 1, foundCount: 9, ttlMilliseconds: 9 * day, at: 8 * day))
    #expect(!wait.goesOn(absentCount: 1, foundCount: 9, ttlMilliseconds: 1, at: 7 * day))
    wait.ground = .record
    #expect(wait.goesOn(absentCount: 5, foundCount: 5, ttlMilliseconds: 1, at: 0))
    #expect(!wait.goesOn(absentCount: 1, foundCount: 9, ttlMilliseconds: 1, at: 0))
  }

  @Test("The remedy for an I/O error is about the disk")
  func remedy() {
    for reason in [KeepReason.undeletable("Input/output error"), .protected(.unreadable("Input/output error"))] {
      #expect(reason.explanation.remedy.contains("dmesg"))
    }
    #expect(KeepReason.undeletable("Permission denied").explanation.remedy.contains("this user"))
  }
}
