/** The text of the error that ends the watch of a lock. It is apart from errors.ts, which needs Node.js. */
export const UNCONFIRMED_TEXT = 'the leader has not confirmed the result in time'
