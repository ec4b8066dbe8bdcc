/**
 * The TaskManager's end of the Python workers: it ends their bundles, and fails a task that loses one. Read {@link
 * surecount.workers.ChannelWatch} first.
 */
package surecount.workers;
