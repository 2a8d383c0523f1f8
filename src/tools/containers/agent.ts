/** The sync's requests to the agent. All of them exist in Consul too. */
import { ApiError, type Consul } from '../../api/index.ts'
import { unreachable } from '../../base/assert.ts'
import type { Change } from './core/plan.ts'
import { indexRegistered, type Registered } from './core/registered.ts'
import type { Step } from './core/steps.ts'

const REQUEST_MS = 15_000
const WATCH_MS = 300_000
/** The agent writes a file for each registration, one at a time. */
const CHANGES_AT_ONCE = 4

export interface AgentState {
  registered: Registered
  /** "" if it was not read. */
  nodeAddress: string
}

/** @param readsAddress whether to read the node's address, which takes `agent:read` */
export async function readAgent({ agent }: Consul, readsAddress: boolean, signal: AbortSignal): Promise<AgentState> {
  const options = { signal, timeoutMs: REQUEST_MS }
  const self = readsAddress ? await agent.self(options) : undefined
  const [services, checks] = await Promise.all([agent.services(options), agent.checks(options)])
  const registered = indexRegistered(Object.values(services), Object.values(checks))
  return { registered, nodeAddress: String(self?.Member?.Addr ?? '') }
}

/** Whether the agent has refused this request, so that others may still succeed. */
export const isRefusal = (error: unknown): error is ApiError => error instanceof ApiError

/**
 * Makes the changes. One that the agent refuses does not affect the others.
 * @param done called for each, with the refusal if there was one
 * @throws Error if the agent cannot be reached
 */
export async function applyChanges(
  consul: Consul,
  changes: readonly Change[],
  signal: AbortSignal,
  done: (change: Change, refusal?: ApiError) => void,
): Promise<void> {
  const queue = changes.values()
  const work = async () => {
    for (const change of queue) {
      try {
        for (const step of change.steps) await perform(consul, step, signal)
        done(change)
      } catch (error) {
        if (!isRefusal(error)) throw error
        done(change, error)
      }
    }
  }
  // No request may still be on its way when the next pass reads the agent.
  const results = await Promise.allSettled(Array.from({ length: CHANGES_AT_ONCE }, work))
  for (const result of results) if (result.status === 'rejected') throw result.reason
}

function perform({ agent }: Consul, step: Step, signal: AbortSignal): Promise<void> {
  const options = { signal, timeoutMs: REQUEST_MS }
  switch (step.kind) {
    case 'register':
      return agent.registerService(step.service, options)
    case 'deregister':
      return agent.deregisterService(step.id, options)
    case 'update-check':
      return agent.updateCheck(step.id, step.status, step.output, options)
    case 'remove-check':
      return agent.deregisterCheck(step.id, options)
    default:
      return unreachable(step)
  }
}

/**
 * Resolves when the agent has stopped or lost the instance, either of which can mean that it has lost all of them.
 * `consul doctor` looks for this open request.
 */
export async function untilInstanceLost({ agent }: Consul, id: string, signal: AbortSignal): Promise<void> {
  try {
    let service = await agent.service(id, { signal, timeoutMs: REQUEST_MS })
    while (service?.ContentHash)
      service = await agent.service(id, {
        signal,
        hash: service.ContentHash,
        waitMs: WATCH_MS,
        timeoutMs: 2 * WATCH_MS,
      })
  } catch {
    // The next pass reports an error that lasts.
  }
}
