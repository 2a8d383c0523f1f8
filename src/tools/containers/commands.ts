/** `consul containers`: registers labelled containers as services, and shows what has become of each. */

import { setMaxListeners } from 'node:events'
import type { Consul } from '../../api/index.ts'
import { LEVELS, makeLog } from '../../base/logging/log.ts'
import { textLine } from '../../base/logging/log-lines.ts'
import { messageOf } from '../../base/message-of.ts'
import { agentClient, withLookups } from '../../cli/client.ts'
import { command, fail, group, type Io } from '../../cli/command.ts'
import { FORMAT, formatProblem, stringFlag } from '../../cli/flag-kinds.ts'
import { interruptible } from '../../cli/interrupt.ts'
import { stopBlocking } from '../../cli/output-queue.ts'
import { listed, printColumns, printJson } from '../../cli/terminal.ts'
import { readAgent } from './agent.ts'
import { type ListedContainer, listContainers } from './core/listing.ts'
import { type Plan, planSync } from './core/plan.ts'
import { openEngine } from './engine.ts'
import { findEngine } from './find-engine.ts'
import { Inventory } from './inventory.ts'
import { needsNodeAddress, SYNC_FLAGS, type SyncFlags, settingsOf, validateFlags } from './options.ts'
import { runSync } from './sync.ts'

/** The most that one request to the agent may ask about. */
const AUTHORIZATIONS_MAX = 64

const containers = group(
  'consul containers <subcommand> [options]',
  `Registers the containers of Docker or Podman as services, by their labels.

    $ consul containers sync &
    $ docker run --detach --publish=80 --label=SERVICE_NAME=web nginx
    $ consul containers list

Each subcommand has its own help.`,
)

const sync = command({
  usage: 'consul containers sync [options]',
  about: `Keeps the services of the local agent equal to the containers that have a SERVICE_NAME label, until it is stopped. It waits for the engine and the agent, and leaves the instances registered when it exits. In a container with a restart policy, it exits with 1 if the host has removed the socket that is mounted there.

    $ consul containers sync
    $ consul containers sync -engine=unix:///run/podman/podman.sock

The token needs service:write on the names that containers may take, and agent:read unless -address is given.`,
  flags: [...SYNC_FLAGS, stringFlag('log-level', 'Log level: debug, info, warn or error.', '"info"')],
  async run(io, flags, args) {
    const level = LEVELS.find((each) => each === (flags['log-level'] ?? 'info').toLowerCase())
    if (level === undefined) return fail(io, '-log-level must be debug, info, warn or error')
    const problem = problemWith(io, flags, args)
    if (problem !== undefined) return fail(io, problem)
    const log = makeLog(
      'containers',
      (record) => io.out(textLine(record, Date.now())),
      () => level,
    )
    stopBlocking(io, log)
    const connect = () => agentClient(flags, io, { keepAlive: true })
    const outcome = await interruptible(
      (signal) =>
        runSync({
          flags,
          log,
          signal,
          connect,
          openEngine: (ending) => openEngine(findEngine(flags.engine, io.env), ending),
        }),
      () => log.warn('Ignoring SIGHUP: restart to change the flags'),
    )
    return outcome === 'stopped' ? 0 : 1
  },
})

const list = command({
  usage: 'consul containers list [options]',
  about: `Shows each container with the instances that it is registered as, or why it is not. It changes nothing. Give it the flags of the sync.

    $ consul containers list

The token needs service:read, and agent:read unless -address is given.`,
  flags: [...SYNC_FLAGS, FORMAT],
  async run(io, flags, args) {
    const problem = formatProblem(flags.format) ?? problemWith(io, flags, args)
    if (problem !== undefined) return fail(io, problem)
    return withLookups(io, flags, 'Error listing containers', async (consul) => {
      const rows = await readContainers(consul, flags, io)
      if (flags.format === 'json') printJson(io, rows)
      else printRows(io, rows)
      return 0
    })
  },
})

function problemWith(io: Io, flags: SyncFlags, args: string[]): string | undefined {
  if (args.length > 0) return `Too many arguments (expected 0, got ${args.length})`
  try {
    validateFlags(flags, findEngine(flags.engine, io.env))
    return undefined
  } catch (error) {
    return messageOf(error)
  }
}

async function readContainers(consul: Consul, flags: SyncFlags, io: Io): Promise<ListedContainer[]> {
  const { signal } = new AbortController()
  setMaxListeners(0, signal)
  const engine = openEngine(findEngine(flags.engine, io.env), signal)
  const identity = await engine.identify()
  const ignore = () => {}
  const inventory = new Inventory(engine, ignore, ignore)
  await inventory.list()
  await inventory.settled()
  const { registered, nodeAddress } = await readAgent(consul, needsNodeAddress(flags), signal)
  const observed = { ...inventory.observed()!, registered, now: Date.now() }
  const settings = settingsOf(flags, identity, nodeAddress)
  const plan = planSync(observed, settings)
  return listContainers(observed, plan, settings, await deniedNames(consul, plan))
}

/** The names of missing instances that the token may not register. Empty if the agent cannot say. */
async function deniedNames({ acl }: Consul, { changes }: Plan): Promise<Set<string>> {
  const names = [...new Set(changes.filter(({ isMissing }) => isMissing).map(({ serviceName }) => serviceName))]
  const asked = names.slice(0, AUTHORIZATIONS_MAX).map((Segment) => ({ Resource: 'service', Access: 'write', Segment }))
  const answers = asked.length > 0 ? await acl.authorize(asked).catch(() => []) : []
  return new Set(answers.flatMap(({ Allow, Segment = '' }) => (Allow ? [] : Segment)))
}

function printRows(io: Io, rows: readonly ListedContainer[]): void {
  const lines = rows.flatMap(({ Name, State, Instances }) =>
    Instances.length === 0
      ? [[Name, State, '-', '-', '-', '-']]
      : Instances.map(({ Service, Address, Status, ID }) => [Name, State, Service, Address, Status, ID]),
  )
  printColumns(io, [['Container', 'State', 'Service', 'Address', 'Status', 'ID'], ...lines])
  const notes = rows.flatMap(({ Name, Notes }) => Notes.map((note) => listed(io, `${Name}: ${note}`)))
  if (notes.length > 0) io.out(`\n${notes.join('\n')}`)
}

export const commands = { containers, 'containers sync': sync, 'containers list': list }
