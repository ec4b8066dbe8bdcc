/**
 * What Flink lets no Python do. {@link surecount.Connectors} and {@link surecount.Recounts} create the sources and
 * sinks.
 *
 * <p>A record passes the packages in this order: source, json, batches, workers, watermarks, ids, buckets, outputs,
 * sink. They use each other without circles: {@code tests/unit/test_java_packages.py} has their layers.
 *
 * <p>Python names classes by their package: see {@code surecount/datastream}. Such a class cannot move, since a rollback
 * runs the Python code of an earlier release with this jar.
 */
package surecount;
