import AdapterCore
import Testing
import TextFormats

@Suite("Where a container engine stores its images")
struct EngineStoreTests {
  private static let file = """
    version = 3
    # root = "/commented"
      root = '/large/containerd' # moved
    [grpc]
      address = "/run/other.sock"
    [debug]
      address = "/run/debug.sock"
    [plugins.'io.containerd.snapshotter.v1.native']
      root_path = ''
    [plugins."io.containerd.snapshotter.v1.overlayfs"]
      root_path = "/fast/layers"
    [plugins.runtime]
      root = "/run/runc"
    """

  @Test("containerd's file names its root, its address and the folders of its layers")
  func settingsFromFile() {
    let settings = ContainerdSettings(arguments: ["containerd"], file: Self.file)
    #expect(settings.root == "/large/containerd")
    #expect(settings.address == "/run/other.sock")
    #expect(settings.layerFolder(snapshotter: "overlayfs") == "/fast/layers")
    #expect(settings.layerFolder(snapshotter: "native") == "/large/containerd/io.containerd.snapshotter.v1.native")
  }

  @Test("containerd's flags come before its file, and that before the defaults")
  func settingsFromFlags() {
    let arguments = ["containerd", "--root=/flag", "-a", "/run/flag.sock", "--config", "/etc/own.toml"]
    let settings = ContainerdSettings(arguments: arguments, file: Self.file)
    #expect(settings.root == "/flag")
    #expect(settings.address == "/run/flag.sock")
    #expect(ContainerdSettings.path(arguments: arguments) == "/etc/own.toml")
    #expect(ContainerdSettings(arguments: [], file: "").root == "/var/lib/containerd")
  }

  @Test("A path lies on the last mount at its nearest mount point")
  func mounts() {
    let table = MountTable(
      """
      1 0 8:1 / / rw - ext4 /dev/sda1 rw
      2 1 8:2 / /var/lib/docker rw - ext4 /dev/sda2 rw
      3 2 8:3 / /var/lib/docker rw - ext4 /dev/sda3 rw
      4 1 8:4 / /large\\040disk rw - ext4 /dev/sda4 rw
      """)
    #expect(table.device(of: "/var/lib/docker/overlay2") == "8:3")
    #expect(table.device(of: "/var/lib/docker-old") == "8:1")
    #expect(table.device(of: "/large disk") == "8:4")
  }
}
