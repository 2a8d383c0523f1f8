/**
 * Sends a read that waits on a silent server to a second one as well, and takes the first reply. Only a silent
 * connection causes that, and no connection carries a read twice, so a slow query is never multiplied.
 */
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { traitsOf } from '../../../model/method-traits.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Method } from '../../../model/rpc.ts'
import { ConnectionLost, Replaced } from '../../network/rpc/pool.ts'
import type { Router, SilenceListener } from './router.ts'

/**
 * Makes one attempt of a call, and hedges it if its method allows that and it does not block. Rejects with the first
 * server's error, unless that is a lost connection and another server replies.
 * @param send sends one copy
 */
export function sendHedged<R>(
  router: Pick<Router, 'silenceListeners' | 'hedgeTargets'>,
  first: ServerInfo,
  method: Method,
  { MinQueryIndex, AllowStale }: QueryOptions,
  send: (to: ServerInfo) => Promise<R>,
): Promise<R> {
  if (MinQueryIndex || traitsOf(method).retry !== 'hedged') return send(first)
  const { promise, resolve, reject } = Promise.withResolvers<R>()
  const listeners = router.silenceListeners
  const tried = [first.address]
  let inFlight = 1
  let firstError: unknown

  // A stale read moves on at a stall already, before DNS turns to its last known answer.
  const onSilence: SilenceListener = (address, stage) => {
    if (address === tried.at(-1) && (stage === 'suspect' || AllowStale)) addCopy()
  }

  function addCopy(): void {
    const next = router.hedgeTargets(first.datacenter).find(({ address }) => !tried.includes(address))
    if (next === undefined) return
    tried.push(next.address)
    inFlight++
    sendAgain(next)
  }

  /** `send` throws if the copy exceeds the agent's rate limit. */
  function sendAgain(to: ServerInfo): void {
    new Promise<R>((settle) => settle(send(to))).then(onReply, (error) => onError(to, error))
  }

  function onReply(reply: R): void {
    listeners.delete(onSilence)
    resolve(reply)
  }

  function onError(from: ServerInfo, error: unknown): void {
    const isOpen = listeners.has(onSilence)
    const isLost = error instanceof ConnectionLost
    if (isOpen && isLost && error.cause instanceof Replaced) return sendAgain(from)
    if (from === first) firstError = error
    else if (isOpen && from.address === tried.at(-1)) addCopy()
    const isFinal = from === first && !isLost
    if (--inFlight > 0 && !isFinal) return
    listeners.delete(onSilence)
    reject(firstError)
  }

  send(first).then(onReply, (error) => onError(first, error))
  listeners.add(onSilence)
  return promise
}
