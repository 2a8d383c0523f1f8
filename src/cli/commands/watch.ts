/**
 * `consul watch`: runs a command on every change, or prints the current state once. The watch types are defined in
 * api/watching/watch.ts.
 */

import { type Consul, type Plain, parseWatch, type WatchPlan, writePlain } from '../../api/index.ts'
import { pause } from '../../api/transport/retry.ts'
import { parseGoBool } from '../../base/go/flags.ts'
import { messageOf } from '../../base/message-of.ts'
import { textLine } from '../agent/output.ts'
import { type Child, exitError, startChild, terminateChild } from '../child.ts'
import { type Filtering, withAgent } from '../client.ts'
import { type Command, command, type Io } from '../command.ts'
import { boolFlag, namedFlag, stringFlag, stringsFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { aborted, awaitGroupSignal, interruptible } from '../interrupt.ts'

const INDENT = '    '

const watchCommand: Command = command({
  usage: 'consul watch [options] [child...]',
  about:
    'Watches for changes and runs a command on each one, passing the new state as JSON on standard input and its index in CONSUL_INDEX. Without a command, prints the current state once.',
  flags: [
    ...HTTP_FLAGS,
    stringFlag('filter', 'Filter expression for the results. For the types service, services, nodes and checks.'),
    stringFlag('key', 'The key to watch. For the type key.'),
    stringFlag('name', 'Name of the events to watch. For the type event.'),
    namedFlag(
      'passingonly',
      '[true|false]',
      'Include only instances whose checks are all passing. For the type service.',
    ),
    stringFlag('prefix', 'Key prefix to watch. For the type keyprefix.'),
    stringFlag('service', 'The service to watch. For the types service and checks.'),
    boolFlag('shell', 'Run the command in a shell, which the SHELL environment variable can override.', 'true'),
    stringFlag('state', 'State of the checks to watch. For the type checks.'),
    stringsFlag('tag', 'A tag that instances must have. For the type service. May be repeated.'),
    stringFlag('type', 'What to watch: key, keyprefix, services, nodes, service, checks or event.'),
  ],
  childAt: 0,
  async run(io, flags, args) {
    if (!flags.type) {
      io.err('Watch type must be specified')
      io.err('')
      const { commandHelp } = await import('../help.ts')
      io.err(commandHelp('watch', watchCommand, {}))
      return 1
    }
    const plan = readPlan(io, flags)
    if (plan === undefined) return 1
    return withAgent(io, flags, 'Error querying Consul agent', async (consul, filtering) => {
      await consul.status.leader()
      const handler = { args, shell: flags.shell ?? true }
      return interruptible((signal) => watch(io, consul, plan, handler, filtering, signal))
    })
  },
})

export const commands = { watch: watchCommand }

const STRING_FLAGS = ['type', 'datacenter', 'key', 'prefix', 'service', 'state', 'name', 'filter'] as const

type WatchFlags = Record<(typeof STRING_FLAGS)[number], string | undefined> & {
  tag?: string[]
  stale?: boolean
  passingonly?: string
}

function readPlan(io: Io, flags: Partial<WatchFlags>): WatchPlan | undefined {
  const fail = (reason: string) => {
    io.err(reason)
    return undefined
  }
  const params: Record<string, Plain> = {}
  for (const name of STRING_FLAGS) {
    const value = flags[name]
    if (value) params[name] = value
  }
  if (flags.tag?.length) params.tag = flags.tag
  if (flags.stale) params.stale = true
  if (flags.passingonly) {
    const passing = parseGoBool(flags.passingonly)
    if (passing === undefined) {
      const reason = `strconv.ParseBool: parsing ${JSON.stringify(flags.passingonly)}: invalid syntax`
      return fail(`Failed to parse passingonly flag: ${reason}`)
    }
    params.passingonly = passing
  }
  try {
    const plan = parseWatch(params)
    if (!/^(connect|agent)_/.test(plan.type)) return plan
    return fail(`Type ${plan.type} is not supported in the CLI tool`)
  } catch (error) {
    return fail(messageOf(error))
  }
}

async function watch(
  io: Io,
  consul: Consul,
  plan: WatchPlan,
  { args, shell }: { args: string[]; shell: boolean },
  filtering: Filtering,
  shutdown: AbortSignal,
): Promise<number> {
  let warned: Promise<void> | undefined
  const stop = new AbortController()
  let code = 0
  let terminated: Promise<void> | undefined
  /** The running handler, if any. */
  let handler: Promise<Child> | undefined
  void aborted(shutdown).then(() => {
    stop.abort()
    terminated = handler?.then(terminateChild, () => {})
  })
  const fail = (reason: string) => {
    io.err(reason)
    code = 1
    stop.abort()
  }
  await consul.watch(plan, {
    signal: stop.signal,
    async changed(index, value) {
      if (args.length === 0) {
        const isEmpty = value === null || (typeof value === 'object' && Object.keys(value).length === 0)
        if (isEmpty && (await filtering.isHidden())) code = 1
        else io.out(writePlain(value, INDENT))
        stop.abort()
        return
      }
      // With a handler, the command may never end.
      warned ??= filtering.warn()
      try {
        const env = { ...io.env, CONSUL_INDEX: index }
        handler = startChild({ args, shell, env, stdin: `${writePlain(value)}\n` })
        const status = await (await handler).exited
        await awaitGroupSignal(status.signal, shutdown)
        const failure = exitError(status)
        if (failure !== undefined && !stop.signal.aborted) fail(`Error executing handler: ${failure}`)
      } catch (error) {
        fail(`Error starting handler: ${messageOf(error)}`)
      }
      handler = undefined
    },
    failed(error, retryMs) {
      const fields = { type: plan.type, error: messageOf(error), retry: `${retryMs / 1000}s` }
      io.err(textLine({ level: 'error', name: 'watch.watch', message: 'Watch errored', fields }, Date.now()))
    },
    pause,
  })
  await terminated
  await warned
  return code
}
