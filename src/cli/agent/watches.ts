/**
 * Watches defined in the agent's configuration. Each queries the agent's own HTTP API and runs a program or sends an
 * HTTP request on changes. They are compiled before startup or reload, so that an invalid watch fails before anything
 * changes. Handler output and errors are logged. Source: agent/agent.go (reloadWatches), agent/watch_handler.go.
 */

import { redactWatch } from '../../agent/config/input/secrets.ts'
import { type Consul, type Plain, parseWatch, type WatchPlan, writePlain } from '../../api/index.ts'
import { pause } from '../../api/transport/retry.ts'
import type { WatchRun } from '../../api/watching/watch.ts'
import { parseGoDuration } from '../../base/go/duration.ts'
import { canonicalHeaderName } from '../../base/go/header.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import type { Log } from '../../base/logging/log.ts'
import { withoutSecret } from '../../base/logging/secrets.ts'
import { messageOf } from '../../base/message-of.ts'
import { requestSecrets, withoutUrlPath } from '../../base/text/url-secrets.ts'
import { withoutArguments } from '../../base/text/without-password.ts'
import type { Drainable } from '../../host/host.ts'
import { send } from '../../host/http-client/client.ts'
import { authorizationOf, parseUrl } from '../../host/http-client/url.ts'
import type { Command } from '../../host/process/platform/commands.ts'
import { runChild } from '../../host/process/run-child.ts'
import { untilAborted } from '../../host/sleep.ts'
import { exitError } from '../child.ts'

type Handler =
  | { kind: 'program'; command: Command }
  | { kind: 'request'; url: string; method: string; headers: [string, string][]; timeoutMs: number; verify: boolean }

export interface ConfiguredWatch {
  plan: WatchPlan
  handler: Handler
  /** The serialized definition, used to recognize unchanged watches on reload. */
  definition: string
}

/** The last change that a watch's handler has got. */
export type WatchPosition = Pick<ConfiguredWatch, 'definition'> & Pick<WatchRun, 'after'>

export interface RunningWatches extends Drainable {
  positions(): WatchPosition[]
  /** Stops removed watches and starts new ones. Unchanged watches keep running and do not fire again. */
  replace(watches: readonly ConfiguredWatch[]): void
}

/** Maximum handler output that is logged; the end is kept. */
const OUTPUT_BYTES_MAX = 4096
const TIMEOUT_MS = 10_000
/** The client's errors start with the method and the URL. */
const QUOTED_URL = /(?<=^\w{1,16} )"(?:[^"\\]|\\.)*"/
const HANDLER_KEYS = ['handler', 'args', 'handler_type', 'http_handler_config']

/** @throws Error for the first invalid watch */
export function compileWatches(
  watches: readonly Record<string, unknown>[],
  log: Log,
  hasHttpListener: boolean,
): ConfiguredWatch[] {
  if (watches.length > 0 && !hasHttpListener) throw new Error('watch plans require an HTTP or HTTPS endpoint')
  return watches.map((given) => ({
    ...compileWatch(given as Record<string, Plain>, log),
    definition: JSON.stringify(given),
  }))
}

function compileWatch(params: Record<string, Plain>, log: Log): Omit<ConfiguredWatch, 'definition'> {
  const type = params.handler_type ?? 'script'
  if (type !== 'http' && type !== 'script') throw new Error(`Handler type '${String(type)}' not recognized`)
  if (typeof params.type === 'string' && params.type.startsWith('connect_')) {
    throw new Error(`Watch type ${params.type} is not allowed in agent config`)
  }
  let plan: WatchPlan
  let request: Handler | undefined
  try {
    if (type === 'http') request = readRequest(params.http_handler_config)
    plan = parseWatch(params, HANDLER_KEYS)
  } catch (error) {
    throw new Error(`Failed to parse watch (${JSON.stringify(redactWatch(params))}): ${messageOf(error)}`)
  }
  const { handler, args } = plan.rest
  if (handler !== undefined) {
    log.warn("The 'handler' field in watches has been deprecated and replaced with the 'args' field.")
    if (typeof handler !== 'string') throw new Error('Watch handler must be a string')
  }
  const program = args === undefined ? undefined : readArgs(args)
  const count = [handler, program, request].filter((one) => one !== undefined).length
  if (count > 1) throw new Error('Only one watch handler allowed')
  if (request !== undefined) return { plan, handler: request }
  if (program !== undefined) return { plan, handler: { kind: 'program', command: program } }
  if (handler === undefined) throw new Error('Must define a watch handler')
  return { plan, handler: { kind: 'program', command: { shell: handler } } }
}

function readArgs(args: Plain): string[] {
  const list = typeof args === 'string' ? [args] : args
  if (!Array.isArray(list) || list.some((item) => typeof item !== 'string')) {
    throw new Error('Watch args must be a list of strings')
  }
  return list as string[]
}

function readRequest(given: Plain | undefined): Handler {
  if (given === undefined) throw new Error("Handler type 'http' requires 'http_handler_config' to be set")
  const fail = (reason: string) => new Error(`Failed to parse 'http_handler_config': ${reason}`)
  const one = Array.isArray(given) && given.length === 1 ? given[0] : given
  if (typeof one !== 'object' || one === null || Array.isArray(one)) throw fail('expected a map')
  const text = (name: string) => {
    const value = one[name] ?? ''
    if (typeof value !== 'string') throw fail(`'${name}' expected type 'string'`)
    return value
  }
  const url = text('path')
  if (url === '') throw fail("Requires 'path' to be set")
  const nanos = parseGoDuration(text('timeout') || `${TIMEOUT_MS}ms`)
  if (nanos === undefined) throw fail(`Failed to parse timeout: time: invalid duration "${text('timeout')}"`)
  const headers = Object.entries((one.header ?? {}) as Record<string, Plain>).flatMap(([name, values]) =>
    (Array.isArray(values) ? values : [values]).map((value): [string, string] => [name, String(value)]),
  )
  return {
    kind: 'request',
    url,
    method: (text('method') || 'POST').toUpperCase(),
    headers,
    timeoutMs: nanos / 1e6,
    verify: one.tls_skip_verify !== true,
  }
}

interface RunningWatch extends WatchPosition {
  stop: AbortController
}

/** Runs the handlers, except while a restart is being prepared. */
class Handlers {
  running = 0
  paused: PromiseWithResolvers<void> | undefined

  async run(handler: () => Promise<void>): Promise<void> {
    while (this.paused !== undefined) await this.paused.promise
    this.running += 1
    await handler().finally(() => this.running--)
  }
}

/**
 * @param consul a client of the agent's own API
 * @param positions those of the previous program, after a restart
 */
export function runWatches(consul: Consul, log: Log, positions: WatchPosition[] = []): RunningWatches {
  const handlers = new Handlers()
  let running: RunningWatch[] = []
  return {
    replace(watches) {
      const before = running
      const previous = positions.splice(0)
      running = watches.map((watch) => {
        const isSame = ({ definition }: WatchPosition) => definition === watch.definition
        const same = before.findIndex(isSame)
        if (same >= 0) return before.splice(same, 1)[0]!
        const own = { definition: watch.definition, after: previous.find(isSame)?.after, stop: new AbortController() }
        runWatch(consul, watch, own, handlers, log)
        return own
      })
      for (const { stop } of before) stop.abort()
    },
    positions: () => running.map(({ definition, after }) => ({ definition, after })),
    prepare() {
      handlers.paused ??= Promise.withResolvers()
      return handlers.running > 0 ? "a watch's handler has not finished" : undefined
    },
    cancel() {
      handlers.paused?.resolve()
      handlers.paused = undefined
    },
  }
}

function runWatch(consul: Consul, watch: ConfiguredWatch, own: RunningWatch, handlers: Handlers, log: Log): void {
  const { plan, handler } = watch
  const { signal } = own.stop
  const run = consul.watch(plan, {
    signal,
    after: own.after,
    changed: (index, value) =>
      handlers.run(async () => {
        if (signal.aborted) return
        const encoded = writePlain(value)
        own.after = { index, encoded }
        if (handler.kind === 'program') await runProgram(handler, index, encoded, log, signal)
        else await sendRequest(handler, index, encoded, log, signal)
      }),
    failed: (error, retryMs) =>
      log.error('Watch errored', { type: plan.type, error: messageOf(error), retry: `${retryMs / 1000}s` }),
    pause,
  })
  run.catch((error: unknown) => log.error('Failed to run watch', { error: messageOf(error) }))
}

/**
 * Runs a script handler. As in Consul, the next change waits for it. Cancelling the watch ends the wait but does not
 * kill the program.
 */
async function runProgram(
  { command }: Handler & { kind: 'program' },
  index: string,
  encoded: string,
  log: Log,
  signal: AbortSignal,
): Promise<void> {
  const shown = withoutArguments('shell' in command ? command.shell : command.join(' '))
  const output = makeTail()
  const env = { ...process.env, CONSUL_INDEX: index }
  const failed = (error: string) => log.error('Failed to run watch handler', { watch_handler: shown, error })
  const run = async () => {
    try {
      const { ended } = await runChild(command, { env, input: `${encoded}\n` }, output.add)
      const failure = exitError(await ended)
      if (failure !== undefined) failed(failure)
      log.debug('watch handler output', { watch_handler: shown, output: output.text() })
    } catch (error) {
      // A whole command line may have been given as the program.
      const [program = ''] = 'shell' in command ? [] : command
      failed(messageOf(error).replaceAll(program, () => withoutArguments(program)))
    }
  }
  await untilAborted(run(), signal).catch(ignoreError('only the abort rejects'))
}

async function sendRequest(
  { url, method, headers, timeoutMs, verify }: Handler & { kind: 'request' },
  index: string,
  encoded: string,
  log: Log,
  signal: AbortSignal,
): Promise<void> {
  const watch = withoutUrlPath(url)
  const output = makeTail()
  try {
    const sent = requestHeaders(url, headers, index)
    const { status } = await send(
      { method, url, headers: sent, body: `${encoded}\n` },
      {
        tls: { skipVerify: !verify, serverName: '' },
        timeoutMs,
        signal,
        redirects: { credentialHeader: 'x-consul-token' },
        allowPartialBody: true,
        onBody: output.add,
      },
    )
    const text = [...requestSecrets(url, sent), parseUrl(url).path].reduce(withoutSecret, output.text())
    if (status >= 200 && status <= 299) log.trace('http watch handler output', { watch, output: text })
    else log.error('http watch handler failed with output', { watch, status, output: text })
  } catch (error) {
    const reason = messageOf(error).replace(QUOTED_URL, () => `"${watch}"`)
    if (!signal.aborted) log.error('Failed to invoke http watch handler', { watch, error: reason })
  }
}

/** The configured headers override the defaults, except for the index. */
function requestHeaders(url: string, configured: [string, string][], index: string): Record<string, string[]> {
  const headers = new Map<string, string[]>()
  for (const [name, value] of configured) {
    const canonical = canonicalHeaderName(name)
    headers.set(canonical, [...(headers.get(canonical) ?? []), value.trim()])
  }
  // As a header, the URL's credentials outlast a redirect on the same host.
  const authorization = authorizationOf(parseUrl(url))
  return {
    'Content-Type': ['application/json'],
    ...(authorization !== '' && { Authorization: [authorization] }),
    ...Object.fromEntries(headers),
    'X-Consul-Index': [index],
  }
}

function makeTail() {
  let tail = Buffer.alloc(0)
  let total = 0
  return {
    add(bytes: Uint8Array) {
      total += bytes.length
      tail = Buffer.concat([tail, bytes]).subarray(-OUTPUT_BYTES_MAX)
    },
    text: () =>
      total > OUTPUT_BYTES_MAX ? `Captured ${OUTPUT_BYTES_MAX} of ${total} bytes\n...\n${tail}` : tail.toString(),
  }
}
