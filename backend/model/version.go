package model

// Version names this build. The linker sets it (see the Makefile).
var Version = "devel"

// Level is the version of the record's content. It grows by one with each release that adds something to the
// record; package meta/command describes the consequences. Only nodes use it: people see Version.
const Level = 3
