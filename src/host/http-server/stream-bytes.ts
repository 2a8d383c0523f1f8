/** What a streamed response counts against its listener's budget. */
import type { HttpResponse } from '../host.ts'

/** What the encoder and the compressor of a streamed response hold. */
const STREAM_BYTES = 256 << 10

export interface SizedResponse extends HttpResponse {
  /** The estimated size of the data from which a streamed body is encoded. It is held until the body is sent. */
  sourceBytes?: number
}

/** What a streamed response holds besides its current chunk. A live stream bounds its own backlog. */
export function streamBytes({ live, sourceBytes = 0 }: SizedResponse): number {
  return live ? 0 : STREAM_BYTES + sourceBytes
}
