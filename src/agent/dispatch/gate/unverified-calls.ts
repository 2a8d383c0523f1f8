/**
 * Bounds the calls that a client agent has in flight for callers without a verified token. A server reads the calls of
 * one connection in order of arrival, so its own queues cannot keep thousands of those from delaying this agent's other
 * calls.
 */
import type { Identity } from '../../../base/limits/fair-queue.ts'
import { Admission, type AdmissionLimits, type Claim, type Leave } from '../../../host/admission.ts'
import { Cancellation } from '../../../model/cancellation.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../../model/rpc.ts'
import { type ClaimDeps, claims, watchQueue } from './overload.ts'

/** With fewer calls in flight, no token is looked at. */
const UNCHECKED_MAX = 256
/** After the lease, a call is taken to wait for a leader or a change, and not for being read. */
const UNVERIFIED: AdmissionLimits = { slots: 256, leaseMs: 1_000 }

export function limitUnverifiedCalls(caller: Caller, deps: ClaimDeps): Pick<Caller, 'call'> {
  const window = watchQueue(deps.host, 'unverified_calls', new Admission(deps.host, UNVERIFIED))
  const claimOf = claims(deps, 'unverified_calls', () => false)
  let inFlight = 0
  const onEnded = () => void inFlight--

  function inTurn<M extends Method>(method: M, args: Args<M>, context: CallContext): Promise<Reply<M>> {
    const { Token, MinQueryIndex } = args as QueryOptions
    // Where the anonymous token may read, one change can renew thousands of its watches.
    const isExempt = context.activity === undefined || (Boolean(MinQueryIndex) && !Token)
    const claim = isExempt ? undefined : claimOf(method, args, context)
    const call = () => caller.call(method, args, context)
    return claim === undefined || claim.tenant !== undefined ? call() : inSlot(claim, call)
  }

  async function inSlot<T>(claim: Claim, call: () => Promise<T>): Promise<T> {
    const leave = window.tryEnter() ?? (await slotUnlessVerified(window, claim))
    return call().finally(leave)
  }

  return {
    call(method, args, context = {}) {
      const reply = inFlight < UNCHECKED_MAX ? caller.call(method, args, context) : inTurn(method, args, context)
      inFlight++
      reply.then(onEnded, onEnded)
      return reply
    },
  }
}

/** A token that turns out to be valid needs no slot, so its wait ends with the lookup. */
async function slotUnlessVerified(window: Admission, claim: Claim): Promise<Leave | undefined> {
  const signal = new Cancellation()
  const unfollow = signal.follow(claim.signal)
  let isVerified = false
  function onResult({ tenant }: Identity): void {
    isVerified = tenant !== undefined
    if (isVerified) signal.abort()
  }
  const { verify } = claim
  try {
    return await window.wait({ ...claim, signal, verify: verify && (() => verify(onResult)) })
  } catch (error) {
    if (isVerified) return undefined
    throw error
  } finally {
    unfollow()
  }
}
