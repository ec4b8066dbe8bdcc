/**
 * What Flink lets no Python do. {@link surecount.Connectors} and {@link surecount.Recounts} create the sources and
 * sinks. {@link surecount.Internals} is the only way to private parts of Kafka, Flink and Beam.
 *
 * <p>A record passes the packages in this order: source, json, batches, workers, watermarks, ids, buckets, outputs,
 * sink. Python names classes by their package: see {@code surecount/datastream}.
 */
package surecount;
