/**
 * Kafka's source, which reads record batches, announces partitions and checks that its input is still the same.
 * Read {@link surecount.source.AnnouncingSource} first.
 */
package surecount.source;
