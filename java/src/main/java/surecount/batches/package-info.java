/**
 * Gathers records into batches, each of which crosses to Python as one array of bytes. {@link
 * surecount.records.RecordBatchLayout} and {@link surecount.batches.Batcher} describe them.
 */
package surecount.batches;
