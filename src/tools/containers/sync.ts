/**
 * The daemon of `consul containers sync`. Three loops run side by side: one lists the engine's containers, one reads
 * its events, and one makes the agent equal to the inventory that those two keep. Each outlasts any outage, and the
 * instances stay registered when the daemon exits. Only a mount of a socket that the host has removed cannot be
 * outlasted: the daemon then exits, so that its container is restarted with the new socket.
 */
import { setMaxListeners } from 'node:events'
import type { Consul } from '../../api/index.ts'
import { pause } from '../../api/transport/retry.ts'
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { type BackoffPolicy, backoffMs } from '../../base/time/backoff.ts'
import { processMemory } from '../../host/process/memory.ts'
import { applyChanges, readAgent, untilInstanceLost } from './agent.ts'
import { Alarm } from './alarm.ts'
import { planSync, planWithoutEngine } from './core/plan.ts'
import { type Engine, EngineError } from './engine.ts'
import { Inventory } from './inventory.ts'
import { type Identity, needsNodeAddress, possibleOwners, readBootId, type SyncFlags, settingsOf } from './options.ts'
import { lacksRestartPolicy } from './own-container.ts'
import { Report } from './report.ts'

/** The time after which each side is read again although nothing has announced a change. */
const REVIEW_MS = 30_000
/** The same for an engine whose events cannot be read, and for an agent that is not watched. */
const POLL_MS = 2_000
/** The pause after a pass, in which a burst of events gathers. */
const PASS_GAP_MS = 50
/** How long the engine gets to store what an early event announces. */
const EARLY_EVENT_MS = 250
const HEAP_GROWTH_BYTES_MAX = 6 << 20
const RELEASE_MS = 5_000
const RETRY: BackoffPolicy = { firstMs: 100, maxMs: 1_000 }
/** A token may get its permission at any time, but the agent logs each refusal. */
const RETRY_REFUSED: BackoffPolicy = { firstMs: 500, maxMs: REVIEW_MS }

export interface SyncDeps {
  flags: SyncFlags
  log: Log
  signal: AbortSignal
  /** Called again until the engine responds, since its socket may not exist yet. */
  openEngine(signal: AbortSignal): Engine
  /** Called again after a failure, since the files of a token or certificate may have been replaced. */
  connect(): Consul
}

interface KnownEngine {
  identity: Identity
  inventory: Inventory
}

interface Context extends SyncDeps {
  report: Report
  /** Resolves early if the daemon stops. */
  pause(ms: number): Promise<void>
  engineFailed(error: unknown): void
  engineListed(): void
}

/** What the loop of the agent knows of the engine. */
interface EngineState {
  known?: KnownEngine
  /** Whether its latest list has succeeded. */
  isReachable: boolean
}

/** Runs until the signal aborts, or only a restart can reach the engine again. */
export async function runSync(deps: SyncDeps): Promise<'stopped' | 'needs-restart'> {
  const { log } = deps
  const restart = new AbortController()
  const signal = AbortSignal.any([deps.signal, restart.signal])
  // Each request that is on its way listens to it.
  setMaxListeners(0, signal)
  const report = new Report(log, signal)
  const changed = new Alarm(signal)
  const state: EngineState = { isReachable: false }
  let isExitFinal = false

  function setReachable(isReachable: boolean): void {
    if (state.isReachable !== isReachable) changed.ring()
    state.isReachable = isReachable
  }

  const context: Context = {
    ...deps,
    signal,
    report,
    pause: (ms) => pause(ms, signal),
    engineListed() {
      report.succeeded('engine')
      setReachable(true)
    },
    engineFailed(error) {
      if (error instanceof EngineError && error.problem === 'stale-mount' && !isExitFinal) {
        log.error('Exiting to be restarted', { error: error.message })
        restart.abort()
      }
      report.failed('engine', error)
      setReachable(false)
    },
  }

  async function follow(): Promise<void> {
    const found = await awaitEngine(context)
    if (found === undefined) return
    const { engine, identity } = found
    const inspectionFailed = (id: string, error: unknown) =>
      log.debug('Failed to inspect a container', { container: id, error: messageOf(error) })
    const inventory = new Inventory(engine, () => changed.ring(), inspectionFailed)
    state.known = { identity, inventory }
    const { owner, hostname } = settingsOf(deps.flags, identity, '')
    log.info('Syncing containers', { engine: identity.product, owner, hostname })
    const readingPolicy = lacksRestartPolicy(engine).then(
      (lacks) => {
        isExitFinal = lacks
      },
      (error: unknown) => inspectionFailed('own', error),
    )
    await Promise.all([followEngine(context, engine, inventory), readingPolicy])
  }

  await Promise.all([follow(), keepAgentEqual(context, state, changed), releaseMemory(context)])
  return deps.signal.aborted ? 'stopped' : 'needs-restart'
}

/** Each pass leaves its lists as garbage, which V8 would keep until the heap has doubled, and malloc for ever. */
async function releaseMemory({ signal, pause }: Context): Promise<void> {
  let liveBytes = 0
  const unsubscribe = processMemory.onCollected(() => {
    liveBytes = processMemory.usage().heapBytes
  })
  for (; !signal.aborted; await pause(RELEASE_MS)) {
    const { heapBytes, bufferBytes } = processMemory.usage()
    processMemory.trim?.(bufferBytes)
    if (heapBytes > liveBytes + HEAP_GROWTH_BYTES_MAX) processMemory.collect()
  }
  unsubscribe()
}

async function awaitEngine(context: Context): Promise<{ engine: Engine; identity: Identity } | undefined> {
  for (let failures = 1; !context.signal.aborted; failures++) {
    try {
      const engine = context.openEngine(context.signal)
      return { engine, identity: await engine.identify() }
    } catch (error) {
      context.engineFailed(error)
      await context.pause(backoffMs(RETRY, failures))
    }
  }
  return undefined
}

async function followEngine(context: Context, engine: Engine, inventory: Inventory): Promise<void> {
  const { signal, report, pause } = context
  const listDue = new Alarm(signal)
  let hasEvents = false

  async function list(): Promise<void> {
    while (!signal.aborted) {
      let waitMs = POLL_MS
      try {
        await inventory.list()
        context.engineListed()
        if (hasEvents && inventory.isCurrent()) waitMs = REVIEW_MS
      } catch (error) {
        context.engineFailed(error)
      }
      await listDue.wait(waitMs)
    }
  }

  async function readEvents(): Promise<void> {
    for (let failures = 1; !signal.aborted; failures++) {
      try {
        const events = await engine.events()
        report.succeeded('events')
        hasEvents = true
        inventory.distrust()
        listDue.ring()
        for await (const event of events) {
          failures = 1
          if (event.isEarly) void pause(EARLY_EVENT_MS).then(() => inventory.noteEvent(event))
          else inventory.noteEvent(event)
        }
      } catch (error) {
        // A stream that breaks is opened again, and matters only if that fails.
        if (!hasEvents) report.failed('events', error)
      }
      if (hasEvents) listDue.ring()
      hasEvents = false
      await pause(backoffMs(RETRY, failures))
    }
  }

  await Promise.all([list(), readEvents()])
}

async function keepAgentEqual(context: Context, engine: Readonly<EngineState>, due: Alarm): Promise<void> {
  const { flags, signal, report, pause } = context
  let consul: Consul | undefined
  let watching: AbortController | undefined
  let failures = 0
  let refusedPasses = 0

  function watch(client: Consul, id: string): void {
    if (watching !== undefined || signal.aborted) return
    watching = new AbortController()
    void Promise.all([untilInstanceLost(client, id, watching.signal), pause(RETRY.maxMs)]).then(() => {
      watching = undefined
      due.ring()
    })
  }

  /** @returns the time until the next pass */
  async function pass(client: Consul): Promise<number> {
    const { registered, nodeAddress } = await readAgent(client, needsNodeAddress(flags), signal)
    report.succeeded('agent')
    const { identity, inventory } = engine.known ?? {}
    const containers = inventory?.observed()
    const owners = possibleOwners(flags, identity)
    const plan =
      identity && containers
        ? planSync({ ...containers, registered, now: Date.now() }, settingsOf(flags, identity, nodeAddress))
        : planWithoutEngine(registered, owners, readBootId())
    const outcome = report.begin(containers?.containers ?? [], plan)
    await applyChanges(client, plan.changes, signal, outcome.done)
    outcome.end()
    const own = [...registered.byId.values()].find(({ marks }) => owners.includes(marks.owner))
    const ownId = own?.service.ID ?? outcome.firstRegistered()
    // `consul doctor` takes the watch as the sign that the instances follow their containers.
    if (!engine.isReachable) watching?.abort()
    else if (ownId !== undefined) watch(client, ownId)
    const reviewMs = engine.isReachable || ownId === undefined ? REVIEW_MS : POLL_MS
    refusedPasses = outcome.hasRefusals() ? refusedPasses + 1 : 0
    if (refusedPasses > 0) consul = undefined
    const untilReview = (plan.reviewAt ?? Number.POSITIVE_INFINITY) - Date.now()
    return Math.min(untilReview, refusedPasses > 0 ? backoffMs(RETRY_REFUSED, refusedPasses) : reviewMs)
  }

  while (!signal.aborted) {
    let waitMs: number
    try {
      consul ??= context.connect()
      waitMs = await pass(consul)
      failures = 0
    } catch (error) {
      report.failed('agent', error)
      consul = undefined
      waitMs = backoffMs(RETRY, ++failures)
    }
    await pause(PASS_GAP_MS)
    if (!signal.aborted) await due.wait(waitMs)
  }
  watching?.abort()
}
