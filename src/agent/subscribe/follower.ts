/**
 * One who follows a service. What it is sent is shared with others who follow the same; what it does not take at once waits
 * here. Whoever does not keep up with the changes is told to begin anew rather than kept in memory.
 */
import { IGNORE_LIMITS, type Limit, type ReportLimit } from '../../base/limits.ts'
import type { Http2Call } from '../../host/http2/http2.ts'
import { GRPC, GrpcError, messageHeader } from '../../wire/grpc/frames.ts'
import type { Begin } from './slices.ts'

/** Changes that wait for a peer to take what it has. Those of hours, for most services. */
const WAITING_BYTES_MAX = 4 << 20
const BACKLOG: Limit = {
  name: 'subscription_backlog',
  message: 'reset subscription: the subscriber reads too slowly; check the load and network of that agent',
}

const TOO_SLOW = new GrpcError(GRPC.aborted, 'subscription closed by server: too many changes wait to be taken')

export function endCall(call: Pick<Http2Call, 'end'>, { status, message }: GrpcError): void {
  call.end({ 'grpc-status': String(status), 'grpc-message': messageHeader(message) })
}

/** Whoever answers a call is told of its peer. */
export interface Answering {
  /** It takes more. */
  drained(): void
  /** It is not there any more. */
  gone(): void
}

export class Follower implements Answering {
  readonly #call: Pick<Http2Call, 'write' | 'end'>
  readonly #begin: Begin
  readonly #reportLimit: ReportLimit
  /** In order, with how much each counts. */
  #waiting: { frame: Uint8Array; bytes: number }[] = []
  #bytes = 0
  #room = true
  #over = false

  constructor(call: Pick<Http2Call, 'write' | 'end'>, begin: Begin, reportLimit = IGNORE_LIMITS) {
    this.#reportLimit = reportLimit
    this.#call = call
    this.#begin = begin
  }

  /** A piece of what there is: of any size, since it comes once, and is held for all who ask for the same. */
  show(frame: Uint8Array): void {
    this.#send(frame, 0)
  }

  change(frame: Uint8Array): void {
    this.#send(frame, frame.length)
    if (this.#bytes <= WAITING_BYTES_MAX) return
    this.#reportLimit(BACKLOG, { max: WAITING_BYTES_MAX })
    this.end(TOO_SLOW)
  }

  /** Many may be at once, after all have asked for the same. */
  drained(): void {
    this.#room = true
    if (this.#waiting.length > 0) this.#begin(this.#goOn())
  }

  end(why: GrpcError): void {
    if (this.#over) return
    this.gone()
    endCall(this.#call, why)
  }

  gone(): void {
    this.#over = true
    this.#waiting = []
    this.#bytes = 0
  }

  *#goOn(): Generator<number> {
    while (this.#room && this.#waiting.length > 0) {
      const { frame, bytes } = this.#waiting.shift()!
      this.#bytes -= bytes
      this.#room = this.#call.write(frame)
      yield frame.length
    }
  }

  #send(frame: Uint8Array, bytes: number): void {
    if (this.#over) return
    if (this.#room && this.#waiting.length === 0) this.#room = this.#call.write(frame)
    else {
      this.#waiting.push({ frame, bytes })
      this.#bytes += bytes
    }
  }
}
