/**
 * Finds the used fields of JSON values and CloudEvents in one pass, and writes Flink's values as JSON. Read {@link
 * surecount.json.JsonScanner} first.
 */
package surecount.json;
