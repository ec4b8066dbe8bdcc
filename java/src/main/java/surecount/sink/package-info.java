/**
 * Kafka's exactly-once sink, which writes aborted transactions again and lets only one job write. Read {@link
 * surecount.sink.GuardedWriter} first.
 */
package surecount.sink;
