import FolderCommands

LeaseholdLite.runCommandLine()
