import LeaseholdProgram

await runCommandLine()
