/**
 * What sources and sinks share to check a snapshot: the id of a start, the facts that they add to their state, and
 * topics as the brokers store them.
 */
package surecount.snapshots;
