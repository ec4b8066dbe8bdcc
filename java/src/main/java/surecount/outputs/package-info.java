/**
 * Splits Python's blocks of results and rejects into the records that sinks write. Read {@link
 * surecount.outputs.Outgoing} first.
 */
package surecount.outputs;
