/**
 * The way into keyed state: which subtask has a bucket, and one element for all that its senders have sent. Read
 * {@link surecount.buckets.PieceGatherer} first.
 */
package surecount.buckets;
