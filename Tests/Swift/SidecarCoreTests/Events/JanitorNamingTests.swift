import DeliveryCore
import SidecarCore
import Testing

@Suite struct JanitorNamingTests {
  private let member = JanitorNaming(member: 2, name: "b", among: [1, 2])

  @Test("A janitor takes the plain name unless a present member or another sidecar on etcd holds it")
  func newNames() {
    #expect(member.newName(in: "c", holders: [:], subscribers: ["janitor-c"]) == "janitor-c")
    #expect(member.newName(in: "c", holders: ["janitor-c": .member(id: 1)], subscribers: []) == "janitor-c@b")
    #expect(member.newName(in: "c", holders: ["janitor-c": .member(id: 9)], subscribers: []) == "janitor-c")
    let onEtcd = JanitorNaming(machine: "b")
    #expect(onEtcd.newName(in: "c", holders: ["janitor-c": .machine("a")], subscribers: []) == "janitor-c@b")
  }

  @Test("A restored member's janitor goes on under the name that has its member's name")
  func restored() {
    let holders: [String: JanitorHolder] = ["janitor-c": .member(id: 8), "janitor-c@b": .member(id: 9)]
    #expect(member.newName(in: "c", holders: holders, subscribers: Set(holders.keys)) == "janitor-c@b")
  }

  @Test("A machine whose name no subscriber can have gets a valid name for its janitor")
  func oddName() {
    let odd = JanitorNaming(machine: "a b")
    let name = odd.newName(in: "c", holders: ["janitor-c": .machine("a")], subscribers: [])
    #expect(Subscription.isValidName(name) && name != "janitor-c")
    #expect(odd.heldName(in: "c", holders: [name: odd.holder]) == name)
    #expect(odd.heldName(in: "cc", holders: [name: odd.holder]) == nil)
  }
}
