/**
 * Gives Kafka's clients their passwords, tokens and keys, so that no property contains one. {@code
 * surecount/cluster/kafka/security.py} names these classes in the clients' settings.
 */
package surecount.security;
