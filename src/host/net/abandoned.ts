/**
 * Why a connection with unanswered requests is destroyed. It is then reset: after an ordinary close, the kernel would
 * go on sending those requests for minutes, and a write that its caller saw fail could overwrite a later one.
 */
export class Abandoned extends Error {}
