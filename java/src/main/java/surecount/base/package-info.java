/**
 * Helpers for all packages. {@link surecount.base.Internals} is the only way to private parts of Kafka, Flink and Beam.
 */
package surecount.base;
