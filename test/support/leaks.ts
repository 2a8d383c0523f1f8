/**
 * Checks that the harness applies to each agent at the end of a test: no resources are held for disconnected clients,
 * and no exception was logged. A clean agent passes immediately; only a suspect one is polled.
 */
import * as runner from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Resources } from '../../src/host/resource-tracker.ts'
import { SOCKETS_ARE_LISTED, type SocketInfo } from './sockets.ts'

export type Kind = 'sockets' | 'timers' | 'watches' | 'subscriptions' | 'exceptions'

export interface LeakOptions {
  /** Kinds of findings that the test provokes on purpose, each with the reason. */
  provokes?: Partial<Record<Kind, string>>
}

export interface Finding {
  kind: Kind
  /** Stable across polls for as long as the resource is held. */
  key: string
  detail: string
}

/** Benchmarks and scripts start agents through the harness too, and get no checks. */
export const CHECKS_ENABLED = /\.(test|fixture)\.ts$/.test(process.argv[1] ?? '')

const POLL_MS = 20
/** Longer than any handshake or RPC timeout. It is counted in polls, so a stalled machine extends it. */
const GRACE_MS = Number(process.env.PROCONSUL_LEAK_PATIENCE_MS ?? 45_000)
const POLL_MS_MAX = 500
/** Allowance for an idle agent's own work: checks, session TTLs, cache refreshes, replication. */
const OWN_TIMERS_MAX = 128
const OWN_BLOCKING_QUERIES_MAX = 64
/** A stopped agent may finish a short pause; a longer timer keeps the embedding process alive. */
const TIMER_AFTER_STOP_MS_MAX = 1_000
const LISTED_MAX = 10

/** A stack trace, as text or within JSON; the errors that V8 raises for programming mistakes; Node's leak warning. */
const EXCEPTION =
  /^.*(?:Unexpected failure|(?:\n|\\n) {4}at [^\n]*:\d+:\d+|\b(?:Type|Range|Reference)Error: |Cannot (?:read|set) properties of|is not (?:a function|iterable)|Maximum call stack|MaxListenersExceededWarning).*$/m

export function loggedExceptions(output: string): Finding[] {
  const found = EXCEPTION.exec(output)
  if (found === null) return []
  const detail = output
    .slice(found.index, found.index + 2000)
    .split('\n')
    .slice(0, 8)
    .join('\n')
  return [{ kind: 'exceptions', key: 'log', detail }]
}

/** Returns the resources that a running agent holds for no client. */
export function heldWhileRunning(resources: Resources, sockets: SocketInfo[]): Finding[] {
  const { ports, timers, abandonedReads, blockingQueries, subscriptions } = resources
  const findings: Finding[] = [
    ...sockets.filter(({ state }) => state === 'abandoned').map((socket) => socketFinding(socket, 'its peer has gone')),
    ...abandonedReads.map(
      ({ id, url }): Finding => ({ kind: 'watches', key: `read ${id}`, detail: `GET ${url} still waits` }),
    ),
  ]
  // Port 0 stands for a Unix socket, whose clients cannot be distinguished from the process's pipes.
  const hasClients =
    ports.includes(0) || sockets.some((each) => each.state === 'connected' && ports.includes(each.localPort))
  if (hasClients || !SOCKETS_ARE_LISTED) return findings
  const limit = (kind: Kind, count: number, max: number, detail: string) => {
    if (count > max) findings.push({ kind, key: kind, detail: `${count} ${detail}` })
  }
  limit('subscriptions', subscriptions, 0, 'subscriptions without a connection')
  limit('watches', blockingQueries, OWN_BLOCKING_QUERIES_MAX, 'blocking queries without a connection')
  limit('timers', timers.length, OWN_TIMERS_MAX, `timers without a connection, the newest: ${timers.at(-1)?.callback}`)
  return findings
}

/** Returns the resources that a stopped in-process agent still holds. */
export function heldAfterStop({ timers, blockingQueries, subscriptions }: Resources, sockets: SocketInfo[]): Finding[] {
  const findings = sockets.map((socket) => socketFinding(socket, 'open after the stop'))
  for (const { id, dueInMs, callback } of timers) {
    const detail = `due in ${Math.round(dueInMs)} ms after the stop: ${callback}`
    if (dueInMs > TIMER_AFTER_STOP_MS_MAX) findings.push({ kind: 'timers', key: `timer ${id}`, detail })
  }
  if (blockingQueries > 0)
    findings.push({ kind: 'watches', key: 'watches', detail: `${blockingQueries} after the stop` })
  if (subscriptions > 0)
    findings.push({ kind: 'subscriptions', key: 'subscriptions', detail: `${subscriptions} after the stop` })
  return findings
}

function socketFinding({ inode, description }: SocketInfo, problem: string): Finding {
  return { kind: 'sockets', key: `socket ${inode}`, detail: `${description}: ${problem}` }
}

/** @returns the findings of the first poll that persist in all later ones, since clients may come and go */
export async function persistent(
  poll: () => Finding[] | Promise<Finding[]>,
  { provokes = {} }: LeakOptions,
): Promise<Finding[]> {
  let suspects = (await poll()).filter(({ kind }) => !provokes[kind])
  for (let waitedMs = 0; suspects.length > 0 && waitedMs < GRACE_MS;) {
    const pauseMs = Math.min(POLL_MS + waitedMs / 4, POLL_MS_MAX)
    await sleep(pauseMs)
    waitedMs += pauseMs
    const keys = new Set(suspects.map(({ key }) => key))
    suspects = (await poll()).filter(({ key }) => keys.has(key))
  }
  return suspects
}

/** Failures that no test has reported. They fail the test file. */
const unreported = new Set<Error>()
process.on('exit', () => {
  for (const { message } of unreported) console.error(message)
  if (unreported.size > 0) process.exitCode = 1
})

/**
 * Fails the current test after its own cleanup, or else its file. Throwing at once would skip that cleanup and leave
 * agents running.
 */
export function failTest(agent: string, findings: Finding[], { provokes = {} }: LeakOptions): void {
  const unexpected = findings.filter(({ kind }) => !provokes[kind])
  if (unexpected.length === 0) return
  const lines = unexpected.slice(0, LISTED_MAX).map(({ kind, detail }) => `${kind}: ${detail}`)
  const advice = 'If the test causes this on purpose, start the agent with `provokes: { KIND: "reason" }`.'
  const error = new Error(
    [`${agent} failed ${unexpected.length} of the harness's checks:`, ...lines, advice].join('\n'),
  )
  unreported.add(error)
  // Outside a test, the error is reported when the process exits.
  const context = runner.getTestContext()
  if (context === undefined || !('after' in context)) return
  const report = () => {
    unreported.delete(error)
    throw error
  }
  // Added from within a hook, it runs after the hooks that the test has yet to add.
  context.after(() => context.after(report))
}
