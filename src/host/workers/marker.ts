/**
 * The argument that marks a thread as one of our workers. In a file of its own, so that the CLI's entry point stays
 * small.
 */
export const WORKER_MARKER = '--proconsul-read-worker'
