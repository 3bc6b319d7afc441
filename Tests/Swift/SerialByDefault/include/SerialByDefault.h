// SwiftPM needs a folder of headers. This target has nothing to declare.
