/** Answers that go on: pieces reach the asker as they come, until one of the two ends it. */
import { type Limit, limitReporter, type ReportLimit } from '../../../base/limits.ts'
import { demand } from '../../../core/acl/denied.ts'
import type { Backend } from '../../backend.ts'
import type { Exchange } from './exchange.ts'
import { onRevoked } from './revocation.ts'

export interface Stream {
  /** For the body of an answer with `live`. */
  body: AsyncIterable<Uint8Array>
  /** False when the piece was dropped, since too many wait for a slow asker. */
  push(piece: string): boolean
  /** What was pushed before is still sent. */
  end(): void
  /** Aborted once the stream has ended or the client has disconnected. */
  gone: AbortSignal
}

const utf8 = new TextEncoder()
/** Of text that waits, besides the first piece of it. */
const WAITING_CHARS_MAX = 1 << 20
const BACKLOG: Limit = {
  name: 'http_stream_backlog',
  message: 'dropped data of a streamed response: the client reads too slowly; check its load and network',
}

const reporters = new WeakMap<Backend, ReportLimit>()

function reportBacklog({ backend, request }: Exchange): void {
  const report =
    reporters.get(backend) ?? limitReporter({ now: () => backend.now(), log: backend.log, metrics: backend.measured })
  reporters.set(backend, report)
  report(BACKLOG, { client: request.remote.host })
}

/** A stream of the agent's own data, which ends when its token loses `agent:read`. */
export function openAgentStream(exchange: Exchange, waitingMax: number): Stream {
  const stream = openStream(exchange, waitingMax)
  const { nodeName } = exchange.backend.self
  onRevoked(exchange, (can) => demand(can, 'agent', 'read', nodeName), stream.gone, stream.end)
  return stream
}

/** @param waitingMax pieces that wait at a time */
export function openStream(exchange: Exchange, waitingMax: number): Stream {
  const gone = new AbortController()
  const waiting: string[] = []
  let chars = 0
  let ended = false
  let wake = (): void => {}
  const finish = (): void => {
    ended = true
    gone.abort()
    wake()
  }
  exchange.request.onGone(finish)

  async function* body(): AsyncGenerator<Uint8Array> {
    try {
      for (;;) {
        if (waiting.length > 0) {
          chars = 0
          yield utf8.encode(waiting.splice(0).join(''))
        } else if (ended) return
        else {
          await new Promise<void>((resolve) => {
            wake = resolve
          })
        }
      }
    } finally {
      finish()
    }
  }

  return {
    body: body(),
    gone: gone.signal,
    push(piece) {
      if (ended) return false
      if (waiting.length >= waitingMax || (chars > 0 && chars + piece.length > WAITING_CHARS_MAX)) {
        reportBacklog(exchange)
        return false
      }
      waiting.push(piece)
      chars += piece.length
      wake()
      return true
    },
    end: finish,
  }
}
