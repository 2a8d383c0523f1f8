/** `consul wait`: blocks until there is a leader, enough healthy instances, or a key. Consul lacks it. */
import { ApiError, type Consul, type ReadOptions } from '../../api/index.ts'
import { isTransient, pause } from '../../api/transport/retry.ts'
import { childOf } from '../../api/transport/signals.ts'
import { RETRIED_TIMEOUT_MS } from '../../api/transport/timeouts.ts'
import { formatGoDuration } from '../../base/go/duration.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { messageOf } from '../../base/message-of.ts'
import { type Millis, NANOS_PER_MS } from '../../base/text/units.ts'
import { timeoutSignal } from '../../base/time/timers.ts'
import { type Filtering, withAgent } from '../client.ts'
import { command, fail, type Io } from '../command.ts'
import { requireNodeRead, requireServiceRead } from '../filtered.ts'
import { durationFlag, FORMAT, formatProblem, intFlag, stringFlag, stringsFlag } from '../flag-kinds.ts'
import { CLIENT_FLAGS, SERVER_FLAGS } from '../http-flags.ts'
import { interruptible } from '../interrupt.ts'
import { listed, printJson } from '../terminal.ts'

/** Between two requests. The leader has no blocking query. */
const PAUSE_MS: Millis = 250
/** A frozen agent is noticed after this and the request's timeout. */
const BLOCK_MS: Millis = 30_000
/** A new cluster's first tokens are created just after its first election. */
const UNKNOWN_TOKEN_MS: Millis = 5000
const UNKNOWN_TOKEN = /ACL not found|must be bootstrapped/

interface Observation {
  isMet: boolean
  state: string
  /** For the next blocking query. */
  index?: number
}

interface Condition {
  /** Follows "Waiting for". */
  what: string
  observe(consul: Consul, options: ReadOptions): Promise<Observation>
}

const wait = command({
  usage: 'consul wait [options]',
  about: `Waits until the cluster has a leader, which needs no token. With -service it waits for healthy instances instead, and with -key for a key. It keeps trying while the agent is not up or has no servers, and says on standard error what it is waiting for.

    $ consul wait -timeout=1m
    $ consul wait -service=db -tag=primary && ./migrate
    $ consul wait -service=web -count=3
    $ consul wait -key=app/schema-version

The exit code is 0 once the condition holds. It is 1 after the timeout, an interrupt, or an error that waiting would not cure, such as a missing permission.`,
  flags: [
    ...CLIENT_FLAGS,
    SERVER_FLAGS[0],
    FORMAT,
    intFlag('count', 'With -service: the number of healthy instances to wait for.', '1'),
    stringFlag('key', 'Wait until this key exists. It requires key:read.'),
    stringFlag('service', 'Wait until this service has healthy instances. It requires service:read and node:read.'),
    stringsFlag('tag', 'With -service: count only the instances with this tag. May be repeated, to require several.'),
    durationFlag('timeout', 'Give up after this time, such as 30s. By default there is no limit.'),
  ],
  async run(io, flags, args) {
    const { service, count = 1, tag: tags = [], timeout = 0 } = flags
    const key = flags.key?.replace(/^\//, '')
    const problem = formatProblem(flags.format)
    if (problem !== undefined) return fail(io, problem)
    if (args.length > 0) return fail(io, 'This command takes no arguments. Use -service=NAME or -key=KEY.')
    // An unset shell variable must not turn this into a wait for the leader.
    if (service === '' || key === '' || tags.includes('')) return fail(io, '-service, -key and -tag need a value')
    if (service && key) return fail(io, 'Cannot combine -service with -key. Run the command once for each.')
    if (!service && (flags.count !== undefined || tags.length > 0)) return fail(io, '-count and -tag require -service')
    if (count < 1) return fail(io, '-count must be at least 1')
    if (timeout < 0) return fail(io, '-timeout cannot be negative')
    const condition = service ? healthyInstances(service, tags, count) : key ? keyExists(key) : LEADER
    const { what } = condition
    return interruptible(async (interrupt) => {
      const { signal } = childOf(interrupt, timeout > 0 ? timeoutSignal(timeout / NANOS_PER_MS) : undefined)
      const action = async (consul: Consul, filtering: Filtering) => {
        const { isMet, state } = await waitFor(io, consul, condition, signal, filtering)
        if (flags.format === 'json') printJson(io, { Ready: isMet, Condition: what, State: state })
        else if (isMet) io.out(listed(io, `Ready: ${state}`))
        if (isMet) return 0
        const end = interrupt.aborted ? 'Interrupted while' : `Timed out after ${formatGoDuration(timeout)} of`
        return fail(io, listed(io, `${end} waiting for ${what}: ${state}`))
      }
      return withAgent(io, flags, `Error waiting for ${what}`, action, undefined, { looksUp: true })
    })
  },
})

export const commands = { wait }

const LEADER: Condition = {
  what: 'a leader',
  async observe({ status }, options) {
    const leader = await status.leader(options)
    return { isMet: leader !== '', state: leader === '' ? 'none is elected' : `the leader is ${leader}` }
  },
}

function healthyInstances(name: string, tags: readonly string[], count: number): Condition {
  const subject = `${quoteGo(name)}${tags.length === 0 ? '' : ` with the tag ${tags.map(quoteGo).join(' and ')}`}`
  const instances = (number: number) => `${number} healthy instance${number === 1 ? '' : 's'} of ${subject}`
  return {
    what: instances(count),
    async observe(consul, options) {
      const { value, meta } = await consul.health.service(name, { ...options, tags })
      if (value.length === 0) {
        await requireServiceRead(consul, name)
        await requireNodeRead(consul, name, { signal: options.signal, timeoutMs: options.timeoutMs })
      }
      const healthy = value.filter(({ Checks }) => (Checks ?? []).every(({ Status }) => Status === 'passing')).length
      const isMet = healthy >= count
      const shortage = value.length === 0 ? 'no instance found' : `${value.length} registered, ${healthy} healthy`
      return { isMet, state: isMet ? instances(healthy) : shortage, index: meta.index }
    },
  }
}

function keyExists(key: string): Condition {
  const what = `the key ${quoteGo(key)}`
  return {
    what,
    async observe({ kv }, options) {
      const { value, meta } = await kv.get(key, options)
      return {
        isMet: value !== null,
        state: value === null ? 'it does not exist' : `${what} exists`,
        index: meta.index,
      }
    },
  }
}

/**
 * @returns the last observation, which is not met if the signal has aborted
 * @throws an error that waiting would not cure
 */
async function waitFor(
  io: Io,
  consul: Consul,
  { what, observe }: Condition,
  signal: AbortSignal,
  filtering: Filtering,
): Promise<Observation> {
  const options = { signal, timeoutMs: RETRIED_TIMEOUT_MS }
  let unknownSinceMs: Millis | undefined
  async function mayTokenAppear(error: unknown): Promise<boolean> {
    if (!(error instanceof ApiError) || !UNKNOWN_TOKEN.test(error.body)) return false
    const hasLeader = (await consul.status.leader(options).catch(() => '')) !== ''
    unknownSinceMs = hasLeader ? (unknownSinceMs ?? performance.now()) : undefined
    return unknownSinceMs === undefined || performance.now() - unknownSinceMs < UNKNOWN_TOKEN_MS
  }

  let last: Observation = { isMet: false, state: 'the agent has not responded' }
  for (; !signal.aborted; await pause(PAUSE_MS, signal)) {
    const previous = last
    try {
      last = await observe(consul, { ...options, index: last.index, waitMs: last.index && BLOCK_MS })
    } catch (error) {
      if (signal.aborted) break
      if (!isTransient(error) && !(await mayTokenAppear(error))) throw error
      last = { isMet: false, state: messageOf(error) }
    }
    if (last.isMet) break
    if (last.state !== previous.state) io.err(listed(io, `Waiting for ${what}: ${last.state}`))
    await filtering.warn()
  }
  return last
}
