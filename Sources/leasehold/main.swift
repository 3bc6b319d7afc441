import LeaseholdCommands

await runCommandLine()
