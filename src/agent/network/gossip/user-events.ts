/**
 * Fires and receives user events. Keeps the last 256 that match this agent's node and services, and wakes blocking
 * queries on new ones. Source: Consul's agent/user_event.go, event_endpoint.go.
 */

import type { CarryOver } from '../../../base/carry-over.ts'
import { messageOf } from '../../../base/message-of.ts'
import { uuid } from '../../../base/random.ts'
import { compileBudgetError, MatchMeter } from '../../../base/regexp/budget.ts'
import { compileGoRegexp, limitedTest } from '../../../base/regexp/regexp.ts'
import type { Host } from '../../../host/host.ts'
import { EVENT_VERSION, type UserEvent } from '../../../model/cluster/event.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { LocalService, Self } from '../../../serve/backend.ts'
import { decodeUserEvent, encodeUserEvent } from '../../../wire/structs/user-event.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Pools } from './pools.ts'

const EVENTS_MAX = 256
const PREFIX = 'consul:event:'
/** The event that triggers `consul exec`. It is never listed. */
const REMOTE_EXEC = '_rexec'

type EventRequest = Pick<UserEvent, 'Name' | 'Payload' | 'NodeFilter' | 'ServiceFilter' | 'TagFilter'>

export interface UserEventsDeps {
  config: Pick<RuntimeConfig, 'nodeName' | 'datacenter' | 'disableRemoteExec'>
  host: Host
  carryOver?: CarryOver
  /** Events are broadcast by the datacenter's servers. */
  caller: Pick<Caller, 'call'>
  services(): readonly LocalService[]
  /** Runs `consul exec` jobs on this node. */
  exec: { receive(payload: Uint8Array | null): void }
}

export interface UserEvents {
  self: Pick<Self, 'fireEvent' | 'events' | 'nextEvent'>
  /** Releases all waiters. */
  stop(): void
  /** Handles a Serf event. @returns false if it is not a Consul user event */
  receive(name: string, payload: Uint8Array | null, time: number): boolean
}

/** Broadcasts a user event in the pool with Consul's name prefix. Servers do this on behalf of callers. */
export async function fireUserEvent(pools: Pick<Pools, 'fire'>, name: string, payload: Uint8Array): Promise<void> {
  await pools.fire(PREFIX + name, payload).catch((error: unknown) => {
    // Consul broadcasts to every segment and collects the errors. Here there is only the default segment.
    const message = `error broadcasting event to segment "": ${messageOf(error)}`
    throw new ConsulError('refused', `1 error occurred:\n\t* ${message}\n\n`)
  })
}

export function makeUserEvents(deps: UserEventsDeps): UserEvents {
  const { host, config, caller } = deps
  const { log } = host
  const recent: UserEvent[] = deps.carryOver?.keep('user-events', () => recent) ?? []
  const waiting = new Set<() => void>()

  function record(event: UserEvent): void {
    recent.push(event)
    if (recent.length > EVENTS_MAX) recent.shift()
    const waiters = [...waiting]
    waiting.clear()
    for (const run of waiters) run()
  }

  return {
    self: {
      async fireEvent({ Datacenter, Token, ...request }) {
        validate(request)
        const event = { ...request, ID: uuid(host.random), Version: EVENT_VERSION, LTime: 0 }
        const payload = encodeUserEvent(event)
        // Any server can broadcast it, so the leader is not needed.
        const to = { Datacenter: Datacenter || config.datacenter, Token: Token ?? '', AllowStale: true }
        await caller.call('Internal.EventFire', { ...to, Name: event.Name, Payload: payload })
        return event
      },
      events: () => recent,
      nextEvent(timeoutMs, signal) {
        return new Promise((resolve) => {
          const finish = () => {
            cancel()
            waiting.delete(finish)
            signal.removeEventListener('abort', finish)
            resolve()
          }
          const cancel = host.wake(host.now() + timeoutMs, finish)
          waiting.add(finish)
          signal.addEventListener('abort', finish)
        })
      },
    },
    stop() {
      for (const finish of [...waiting]) finish()
    },
    receive(name, payload, time) {
      if (!name.startsWith(PREFIX)) return false
      let event: UserEvent
      try {
        event = decodeUserEvent(payload ?? new Uint8Array(0), time)
      } catch (error) {
        log.error('Failed to decode event', { error: String(error) })
        return true
      }
      if (event.Version > EVENT_VERSION) {
        log.warn('Event version may have unsupported features', { version: event.Version, event: event.Name })
      }
      if (!matchesFilters(event, config.nodeName, deps.services())) return true
      const fields = { event_name: event.Name, event_id: event.ID }
      if (event.Name === REMOTE_EXEC) {
        if (config.disableRemoteExec) log.info('ignoring remote exec event, disabled.', fields)
        else deps.exec.receive(event.Payload)
      } else {
        log.debug('new event', fields)
        record(event)
      }
      return true
    },
  }
}

function validate(request: EventRequest): void {
  if (request.Name === '') throw new ConsulError('refused', 'User event missing name')
  if (request.TagFilter !== '' && request.ServiceFilter === '') {
    throw new ConsulError('refused', 'Cannot provide tag filter without service filter')
  }
  const problem = budgetError(request)
  if (problem !== undefined) throw new ConsulError('refused', `Invalid filters: ${problem}`)
  for (const [kind, text] of [
    ['node', request.NodeFilter],
    ['service', request.ServiceFilter],
    ['tag', request.TagFilter],
  ] as const) {
    try {
      compileGoRegexp(text)
    } catch (error) {
      throw new ConsulError('refused', `Invalid ${kind} filter: ${messageOf(error)}`)
    }
  }
}

function budgetError(event: Pick<UserEvent, 'NodeFilter' | 'ServiceFilter' | 'TagFilter'>): string | undefined {
  return compileBudgetError([event.NodeFilter, event.ServiceFilter, event.TagFilter])
}

/** Filters that are invalid or exceed a budget match nothing. */
function matchesFilters(event: UserEvent, node: string, services: readonly LocalService[]): boolean {
  if (budgetError(event) !== undefined) return false
  try {
    const meter = new MatchMeter()
    const testOf = (pattern: string) => limitedTest(compileGoRegexp(pattern), meter)
    if (!testOf(event.NodeFilter)(node)) return false
    if (event.ServiceFilter === '') return true
    const [ofService, ofTag] = [testOf(event.ServiceFilter), testOf(event.TagFilter)]
    return services.some(
      ({ service: { Service, Tags } }) => ofService(Service) && (event.TagFilter === '' || (Tags ?? []).some(ofTag)),
    )
  } catch {
    return false
  }
}
