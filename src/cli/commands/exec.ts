/**
 * `consul exec`: runs a job on many nodes and prints their output. The job and its results are KV entries under a
 * session's prefix, and a user event points the nodes to them. The node side is agent/services/remote-exec.ts. Source:
 * Consul's command/exec.
 */

import type { Consul } from '../../api/index.ts'
import { pause } from '../../api/transport/retry.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import { messageOf } from '../../base/message-of.ts'
import { NANOS_PER_MS } from '../../base/text/units.ts'
import { withAgent } from '../client.ts'
import { type Command, command, fail, type Io } from '../command.ts'
import { filtersError } from '../event-filters.ts'
import { boolFlag, durationFlag, stringFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { readStdin } from '../input.ts'
import { interruptible } from '../interrupt.ts'
import { listedValue } from '../terminal.ts'

const PREFIX = '_rexec'
const TTL = '15s'
const RENEW_MS = 5_000
const WAIT_MS = 2_000
const REPLICATION_WAIT_MS = 200
/** Timeout for cleaning up the job's session and keys. */
const CLEANUP_TIMEOUT_MS = 5_000

const exec: Command = command({
  usage: 'consul exec [options] [-|command...]',
  about:
    'Runs a command on the nodes that allow remote execution and prints their output. Use - to read a script from standard input.',
  flags: [
    ...HTTP_FLAGS,
    stringFlag('node', 'Run only on nodes whose name matches this regular expression.'),
    stringFlag('prefix', 'KV prefix for the job and its results.', '"_rexec"'),
    stringFlag('service', 'Run only on nodes with a service that matches this regular expression.'),
    boolFlag('shell', 'Run the command in a shell.', 'true'),
    stringFlag(
      'tag',
      'Run only on nodes whose service has a tag that matches this regular expression. Requires -service.',
    ),
    boolFlag('verbose', 'Print progress messages.'),
    durationFlag('wait', 'Stop after no node has responded for this long.', '2s'),
    durationFlag('wait-repl', 'Time to let the job replicate before nodes are notified.', '200ms'),
  ],
  childAt: 0,
  async run(io, flags, args) {
    const { node = '', service = '', tag = '', shell = true } = flags
    const waitMs = flags.wait === undefined ? WAIT_MS : Number(flags.wait) / NANOS_PER_MS
    const job: Spec = { Wait: Math.round(waitMs * NANOS_PER_MS) }
    if (args.join(' ') === '-') {
      if (!shell) return fail(io, 'Cannot configure -shell=false when reading from stdin')
      try {
        job.Script = Buffer.from(readStdin(io)).toString('base64')
      } catch (error) {
        return fail(io, messageOf(error))
      }
    } else if (shell) job.Command = args.join(' ')
    else job.Args = args
    if (!job.Command && !job.Script && !job.Args?.length) {
      const { commandHelp } = await import('../help.ts')
      return fail(io, `Must specify a command to execute\n\n${commandHelp('exec', exec, {})}`)
    }
    const invalid = filtersError({ node, service, tag })
    if (invalid !== undefined) return fail(io, invalid)
    return withAgent(io, flags, 'Error querying Consul agent', async (consul) => {
      const { Config } = await consul.agent.self()
      const isForeign =
        flags.datacenter !== undefined && flags.datacenter !== '' && flags.datacenter !== Config?.Datacenter
      const options: JobOptions = {
        job: JSON.stringify(job),
        prefix: flags.prefix || PREFIX,
        filters: { node, service, tag },
        waitMs,
        replicationWaitMs:
          flags['wait-repl'] === undefined ? REPLICATION_WAIT_MS : Number(flags['wait-repl']) / NANOS_PER_MS,
        verbose: flags.verbose ?? false,
        foreign: isForeign
          ? { datacenter: flags.datacenter!, by: `${Config?.NodeName}@${Config?.Datacenter}` }
          : undefined,
      }
      return interruptible((signal) => runJob(io, consul, options, signal))
    })
  },
})

export const commands = { exec }

/** The job specification that nodes read. */
interface Spec {
  Command?: string
  Args?: string[]
  /** Base64-encoded. */
  Script?: string
  /** Nanoseconds. */
  Wait: number
}

interface JobOptions {
  job: string
  prefix: string
  filters: { node: string; service: string; tag: string }
  waitMs: number
  replicationWaitMs: number
  verbose: boolean
  /** Set if the target datacenter is not the agent's own. */
  foreign: { datacenter: string; by: string } | undefined
}

async function runJob(io: Io, consul: Consul, options: JobOptions, signal: AbortSignal): Promise<number> {
  const logVerbose = (line: string) => {
    if (options.verbose) io.out(line)
  }
  const step = async <T>(what: string, work: Promise<T>): Promise<T | undefined> =>
    work.catch((error: unknown) => {
      io.err(`Failed to ${what}: ${messageOf(error)}`)
      return undefined
    })
  if (options.foreign !== undefined) logVerbose('Remote exec in foreign datacenter, using Session TTL')
  const session = await step('create session', createSession(consul, options, logVerbose))
  if (session === undefined) return 1
  const folder = `${options.prefix}/${session}`
  const renewTimer = setInterval(() => {
    consul.session.renew(session).catch((error: unknown) => {
      clearInterval(renewTimer)
      io.err(`Session renew failed: ${messageOf(error)}`)
    })
  }, RENEW_MS)
  try {
    logVerbose(`Created remote execution session: ${session}`)
    const key = `${folder}/job`
    const stored = await step('create job file', consul.kv.put(key, options.job, { acquire: session }))
    if (!stored) {
      if (stored === false) io.err(`Failed to create job file: failed to acquire key ${key}`)
      return 1
    }
    logVerbose('Uploaded remote execution spec')
    await pause(options.replicationWaitMs, signal)
    if (signal.aborted) return 1
    const payload = JSON.stringify({ Prefix: options.prefix, Session: session })
    const event = await step('fire event', consul.event.fire({ name: '_rexec', payload, ...options.filters }))
    if (event === undefined) return 1
    logVerbose(`Fired remote execution event: ${event.ID}`)
    return await streamResults(io, consul, `${folder}/`, options, signal)
  } finally {
    clearInterval(renewTimer)
    // Destroy the session first, so that no node can write more keys. The timeout guards against an unresponsive agent.
    const timeout = AbortSignal.timeout(CLEANUP_TIMEOUT_MS)
    await consul.session.destroy(session, { signal: timeout }).catch(ignoreError('the session then expires by itself'))
    await consul.kv
      .delete(`${folder}/`, { recurse: true, signal: timeout })
      .catch(ignoreError('the keys end with the session'))
  }
}

async function createSession(
  consul: Consul,
  { foreign }: JobOptions,
  logVerbose: (line: string) => void,
): Promise<string> {
  const common = { Behavior: 'delete', TTL } as const
  if (foreign === undefined) return consul.session.create({ Name: 'Remote Exec', ...common })
  // A session must be bound to a node in its own datacenter.
  const { value } = await consul.health.service('consul', { passing: true })
  const node = value[0]?.Node.Node
  if (node === undefined) throw new Error('Failed to find Consul server in remote datacenter')
  logVerbose(`Binding session to remote node ${node}@${foreign.datacenter}`)
  return consul.session.create({ Name: `Remote Exec via ${foreign.by}`, Node: node, NodeChecks: [], ...common })
}

/**
 * Prints results until no node has responded for the wait time.
 * @returns the exit code: 2 if a node failed or reported no exit code, or if none ran the command
 */
async function streamResults(
  io: Io,
  consul: Consul,
  folder: string,
  { waitMs, verbose }: JobOptions,
  signal: AbortSignal,
): Promise<number> {
  const startedAt = performance.now()
  const seen = new Set<string>()
  let acknowledged = 0
  let exited = 0
  let failures = 0
  let index = 0
  let lastResponseAt = performance.now()
  const value = async (key: string) => Buffer.from((await consul.kv.get(key)).value?.Value ?? []).toString('latin1')

  async function handleKey(key: string): Promise<void> {
    const [, node, what] = /^(.*?)\/(ack|exit|out\/.*)$/s.exec(key.slice(folder.length)) ?? []
    if (node === undefined || what === undefined) {
      io.err(`Unknown key '${key.slice(folder.length)}', ignoring.`)
    } else if (what === 'ack') {
      acknowledged += 1
      if (verbose) io.out(lines('==>', node, 'acknowledged'))
    } else if (what === 'exit') {
      const code = Number(await value(key))
      exited += 1
      if (code !== 0) failures += 1
      io.out(lines('==>', node, `finished with exit code ${code}`))
    } else {
      const printed = await value(key)
      if (printed !== '') io.outBytes(listedValue(io, Buffer.from(`${lines('   ', node, printed)}\n`, 'latin1')))
      else if (verbose) io.out(lines('==>', node, 'heartbeat received'))
    }
  }

  for (;;) {
    const leftMs = lastResponseAt + (acknowledged > exited ? 2 * waitMs : waitMs) - performance.now()
    if (leftMs <= 0) break
    let keys: string[]
    try {
      const found = await consul.kv.keys(folder, { index, waitMs: Math.max(1, Math.ceil(leftMs)), signal })
      keys = found.value
      index = found.meta.index
    } catch (error) {
      if (signal.aborted) return 1
      return fail(io, `Failed to read results: ${messageOf(error)}`)
    }
    // A node writes its exit code last, but that key sorts before those of its output.
    const isExit = (key: string) => Number(key.endsWith('/exit'))
    for (const key of keys.toSorted((a, b) => isExit(a) - isExit(b))) {
      if (seen.has(key)) continue
      seen.add(key)
      if (key === `${folder}job`) continue
      await handleKey(key)
      lastResponseAt = performance.now()
    }
  }
  io.out(`${exited} / ${acknowledged} node(s) completed / acknowledged`)
  if (verbose) io.out(`Completed in ${((performance.now() - startedAt) / 1000).toFixed(2)} seconds`)
  if (acknowledged === 0)
    io.err('No node ran the command. A node needs disable_remote_exec = false, and must match the filters.')
  return acknowledged === 0 || failures > 0 || exited < acknowledged ? 2 : 0
}

/** Prefixes each line with the node name. */
function lines(arrow: string, node: string, message: string): string {
  return message
    .split('\n')
    .map((line) => `${arrow} ${node}: ${line}\n`)
    .join('')
    .trimEnd()
}
