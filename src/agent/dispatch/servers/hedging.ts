/**
 * Sends the reads that wait on a silent server to a second one as well, and takes the first reply. Only a silent
 * connection causes that, and no connection carries a read twice, so a slow query is never multiplied.
 */
import { InFlightSet } from '../../../base/data/in-flight.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { ConnectionLost, Replaced } from '../../network/rpc/pool.ts'

interface HedgedCall {
  /** The server of the latest attempt. */
  address: string
  isUrgent: boolean
  resend(): void
}

export class Hedging {
  readonly #serversOf: (datacenter: string) => readonly ServerInfo[]
  readonly #calls = new InFlightSet<HedgedCall>()

  constructor(serversOf: (datacenter: string) => readonly ServerInfo[]) {
    this.#serversOf = serversOf
  }

  /** Rejects with the first server's error, unless that is a lost connection and another server replies. */
  call<R>(first: ServerInfo, attempt: (to: ServerInfo) => Promise<R>, isUrgent = false): Promise<R> {
    return new Promise((resolve, reject) => {
      const tried = [first.address]
      let inFlight = 1
      let firstError: unknown
      const onReply = (reply: R) => {
        this.#calls.delete(call)
        resolve(reply)
      }
      const onFailure = (isFinal: boolean) => {
        if (--inFlight > 0 && !isFinal) return
        this.#calls.delete(call)
        reject(firstError)
      }
      const follow = (to: ServerInfo, reply: Promise<R>) =>
        reply.then(onReply, (error: unknown) => {
          const isLost = error instanceof ConnectionLost
          if (isLost && error.cause instanceof Replaced && this.#calls.has(call)) return sendTo(to)
          if (to === first) firstError = error
          else if (this.#calls.has(call) && call.address === to.address) call.resend()
          onFailure(to === first && !isLost)
        })
      const sendTo = (to: ServerInfo): void => void follow(to, (async () => attempt(to))())
      const call: HedgedCall = {
        address: first.address,
        isUrgent,
        resend: () => {
          const next = this.#serversOf(first.datacenter).find((each) => !each.failed && !tried.includes(each.address))
          if (next === undefined) return
          tried.push(next.address)
          call.address = next.address
          inFlight++
          sendTo(next)
        },
      }
      void follow(first, attempt(first))
      this.#calls.add(call)
    })
  }

  onStall(address: string): void {
    for (const call of this.#calls) if (call.address === address && call.isUrgent) call.resend()
  }

  onSuspect(address: string): void {
    for (const call of this.#calls) if (call.address === address) call.resend()
  }
}
