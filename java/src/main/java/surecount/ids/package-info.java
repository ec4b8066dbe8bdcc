/**
 * The JVM's part of deduplication: digests of values, the watermark of ids, and the list of dropped records. Read
 * {@link surecount.ids.IdPieces} first.
 */
package surecount.ids;
