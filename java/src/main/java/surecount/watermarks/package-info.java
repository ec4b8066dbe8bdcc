/**
 * Makes watermarks from the event times of decoded records, and keeps closed windows closed. Read {@link
 * surecount.watermarks.Decoded} first.
 */
package surecount.watermarks;
