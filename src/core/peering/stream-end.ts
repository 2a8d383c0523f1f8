/** Why a peering stream has ended or was refused. */

const TEXT_CHARS_MAX = 400

export interface StreamEnd {
  cause: /** The peering was deleted here. */
    | 'deleted'
    /** The peer has deleted the peering. */
    | 'terminated'
    /** The server is not, or no longer, the leader. */
    | 'not-leader'
    /** The stream secret is not valid. */
    | 'denied'
    /** The peering is terminated or being deleted at the acceptor. */
    | 'inactive'
    /** A message violates the protocol. */
    | 'invalid'
    | 'limit'
    /** Anything that a new stream may overcome. */
    | 'lost'
  message: string
}

/** Makes a peer's text fit for a log, a terminal and the status: one short line without control characters. */
export function peerText(text: string): string {
  const short = text.length > TEXT_CHARS_MAX ? `${text.slice(0, TEXT_CHARS_MAX)}...` : text
  // A slice would keep the whole original in memory.
  return /^[\x20-\x7e]*$/.test(short) && short === text ? text : [...short.replace(/[\p{Cc}\p{Cf}]/gu, ' ')].join('')
}
