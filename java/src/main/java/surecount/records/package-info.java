/**
 * The names, numbers and layouts that Java and Python agree on. Read {@link surecount.records.RecordBatchLayout} first.
 */
package surecount.records;
