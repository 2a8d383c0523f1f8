/** `consul drain`: takes instances and nodes out of service through any agent. Consul lacks it. */
import { userInfo } from 'node:os'
import { ApiError, type Consul, type Drain } from '../../api/index.ts'
import { mapRequests } from '../../base/requests.ts'
import { parseAge } from '../../base/time/age.ts'
import { shownAuthor, unnumberedAuthor } from '../../model/catalog/drain.ts'
import { withAgent } from '../client.ts'
import { command, fail, group, type Io } from '../command.ts'
import { boolFlag, FORMAT, formatProblem, stringFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import { listed, printColumns, printJson } from '../terminal.ts'

const NEEDS_FORCE_EXIT_CODE = 2
const SELECTORS = ['service', 'node', 'id', 'tag', 'reason'] as const

type Selection = { [Name in (typeof SELECTORS)[number] | 'format']?: string | undefined }

const drain = group(
  'consul drain <subcommand> [options] [args]',
  `Takes instances and nodes out of service, through any agent. A drained instance stays registered and keeps its sessions, but DNS, health queries and proxies no longer use it.

    $ consul drain start -service=web -node=app-1 -reason="bad disk" -for=2h
    $ consul drain list
    $ consul drain stop -service=web -node=app-1`,
)

const start = command({
  usage: 'consul drain start [options]',
  about: `Drains the instances that the options select now, with their sidecars. With -node alone, it drains the node and everything on it. It requires service:write, or node:write for a node.

A drain lasts until it is stopped or its time is up, also if its target is deregistered and returns. Starting it again with the same reason, author and token can extend it, but not shorten it. If a service would lose its last healthy instance, nothing is drained and the exit code is 2.

    $ consul drain start -service=web -node=app-1 -reason="bad disk" -for=2h
    $ consul drain start -service=web -tag=canary -reason="error rate" -dry-run
    $ consul drain start -node=app-1 -reason="kernel update"`,
  flags: [
    ...HTTP_FLAGS,
    FORMAT,
    stringFlag('author', 'Name to record as the author. Defaults to the name of your user account.'),
    boolFlag('dry-run', 'Show what would be drained, and change nothing.'),
    stringFlag('for', 'End the drain after this time, such as 30m, 2h or 3d. By default it lasts until it is stopped.'),
    boolFlag('force', 'Drain even the last healthy instance of a service, or a target that is not registered now.'),
    stringFlag('id', 'Select the instances with this service ID. Requires -service or -node.'),
    stringFlag('node', 'Select the instances on this node or, without -service and -id, the node itself.'),
    stringFlag('reason', 'Why it is drained. Required.'),
    stringFlag('service', 'Select the instances of the service with this name.'),
    stringFlag('tag', 'Select the instances with this tag. Requires -service.'),
  ],
  async run(io, flags, args) {
    const { service, node, id, tag, reason, force, 'dry-run': isDryRun } = flags
    const problem = usageProblem(flags, args)
    if (problem !== undefined) return fail(io, problem)
    if (!service && !node) return fail(io, 'Must specify -service or -node')
    if (!reason) return fail(io, 'Must specify -reason, so that others know why it is drained')
    const selection = { ServiceName: service, Node: node, ServiceID: id, Tag: tag }
    const terms = { Reason: reason, Author: flags.author ?? accountName(io), Duration: flags.for }
    return withAgent(io, flags, 'Error starting the drain', async (consul) => {
      try {
        const started = await consul.drains.start({ ...selection, ...terms, Force: force, DryRun: isDryRun })
        if (flags.format === 'json') printJson(io, started)
        else for (const each of started.Drains) printStarted(io, each)
        for (const each of started.Drains) if (outlasts(each, flags.for)) io.err(listed(io, keptEnd(each)))
        if (started.LastHealthy.length === 0) return 0
        const names = started.LastHealthy.map((name) => name || 'a service that the token may not read').join(', ')
        io.err(listed(io, `No healthy instance of ${names} would remain.${force ? '' : ' This needs -force.'}`))
        return force ? 0 : NEEDS_FORCE_EXIT_CODE
      } catch (error) {
        if (!(error instanceof ApiError) || (error.status !== 409 && error.status !== 404)) throw error
        const advice = error.status === 409 ? 'Nothing was drained. Use -force to drain anyway.' : NO_MATCH_ADVICE
        io.err(`Error starting the drain: ${error.body.trim()}. ${advice}`)
        return error.status === 409 ? NEEDS_FORCE_EXIT_CODE : 1
      }
    })
  },
})

const NO_MATCH_ADVICE =
  '-service takes a name, and -id the ID of an instance. To drain a node before it registers, add -force; for an instance, also give -node, -service and -id.'

const list = command({
  usage: 'consul drain list [options]',
  about: 'Lists the drains of the instances and nodes that the token may read.',
  flags: [
    ...HTTP_FLAGS,
    FORMAT,
    stringFlag('node', 'List only the drains of this node and of its instances.'),
    stringFlag('service', 'List only the drains of the instances of this service.'),
  ],
  async run(io, flags, args) {
    const problem = usageProblem(flags, args)
    if (problem !== undefined) return fail(io, problem)
    return withAgent(io, flags, 'Error listing the drains', async ({ drains }, filtering) => {
      const { value } = await drains.list({ node: flags.node, service: flags.service, stale: flags.stale })
      if (value.length === 0 && (await filtering.isHidden())) return 1
      if (flags.format === 'json') printJson(io, value)
      else if (value.length === 0)
        io.err('No drains match the given query. Drains that the token may not read are hidden.')
      else printColumns(io, withLogins([HEADER, ...value.map(rowOf)], value))
      return 0
    })
  },
})

const NO_DRAIN =
  'No drain matches. -node alone selects only the drains of the node itself. "consul drain list" shows all drains whose node and service the token may read.'
const PREFIX_HINT = 'A prefix finds only the drains that the token may list.'
const STOPS_AT_ONCE = 32

const stop = command({
  usage: 'consul drain stop [options] [DRAIN_ID...]',
  about: `Stops the drains with these IDs, or your own drain of each instance or node that the options select. A target that has several under your name needs -reason. The health checks decide again once a target has no drain left. A unique prefix of an ID is accepted.

    $ consul drain stop 5f0c1a9e
    $ consul drain stop -service=web -node=app-1
    $ consul drain stop -node=app-1`,
  flags: [
    ...HTTP_FLAGS,
    boolFlag('all', 'Stop all drains of the selected instances or node, whoever started them.'),
    stringFlag('author', 'Whose drains the options select. Defaults to the name of your user account.'),
    stringFlag('id', 'Select the drains of the instances with this service ID. Requires -service or -node.'),
    stringFlag('node', 'Select the drains of the instances on this node or, without -service and -id, of the node.'),
    stringFlag('reason', 'Select only the drains with this reason.'),
    stringFlag('service', 'Select the drains of the instances of this service.'),
  ],
  async run(io, flags, args) {
    const hasSelection = Boolean(flags.service || flags.node)
    const problem = usageProblem(flags, [])
    if (problem !== undefined) return fail(io, problem)
    if (args.includes('') || (args.length === 0 ? !hasSelection : hasSelection || flags.id || flags.reason))
      return fail(io, 'Must specify either drain IDs, or -service or -node')
    return withAgent(io, flags, 'Error stopping the drain', async (consul) => {
      const { value: all } = await consul.drains.list()
      if (!hasSelection) return stopAll(io, consul, new Set(args.map((id) => fullId(id, all))), all, [])
      const selected = all.filter(selectedBy(flags))
      const matching = selected.filter(({ Reason }) => Reason === (flags.reason ?? Reason))
      const own = flags.all ? matching.map((each) => [each]) : ownByTarget(flags.author ?? accountName(io), matching)
      if (own.length === 0)
        return fail(io, selected[0] ? listed(io, notOwn(matching[0] ?? selected[0], matching.length === 0)) : NO_DRAIN)
      const ambiguous = own.filter((drains) => drains.length > 1)
      for (const drains of ambiguous) io.err(listed(io, several(drains[0]!)))
      const ids = new Set(own.flatMap((drains) => (drains.length === 1 ? drains[0]!.ID : [])))
      return Math.max(await stopAll(io, consul, ids, all, selected), ambiguous.length > 0 ? 1 : 0)
    })
  },
})

/** The end of a deployment must not end the drain that somebody else has started for a bad disk, even as `root` too. */
function ownByTarget(author: string, drains: readonly Drain[]): Drain[][] {
  const byTarget = new Map<string, Drain[]>()
  for (const each of drains) {
    if (each.Author !== author && unnumberedAuthor(each.Author) !== author) continue
    const key = keyOf(each.Node, each.ServiceName, each.ServiceID)
    byTarget.set(key, [...(byTarget.get(key) ?? []), each])
  }
  return [...byTarget.values()]
}

const authorOf = ({ Author }: Drain) => shownAuthor(Author) || 'an unnamed author'
const notOwn = (drain: Drain, differsInReason: boolean) =>
  `No drain ${differsInReason ? 'has that reason' : 'of yours matches'}. ${targetOf(drain)} is drained by ${authorOf(drain)} (${drain.ID}): ${drain.Reason}. To stop it, give its ID${differsInReason ? '' : ', -author or -all'}.`
const several = (drain: Drain) =>
  `Error: ${targetOf(drain)} has several drains by ${unnumberedAuthor(authorOf(drain))}. Choose one by its ID or -reason, or give -all.`

/** @param selected those of them that stay get a warning */
async function stopAll(
  io: Io,
  { drains }: Consul,
  wanted: ReadonlySet<string>,
  all: readonly Drain[],
  selected: readonly Drain[],
): Promise<number> {
  let code = 0
  const byId = new Map(all.map((each) => [each.ID, each]))
  async function stopOne(id: string): Promise<void> {
    const known = byId.get(id)
    if (await drains.stop(id)) io.out(listed(io, `Stopped drain ${id}${known ? ` of ${targetOf(known)}` : ''}`))
    else code = fail(io, `No drain has the ID ${JSON.stringify(id)}. It may have ended already. ${PREFIX_HINT}`)
  }
  // A few drains are stopped in order, and many share the servers' disk writes.
  await mapRequests([...wanted], stopOne, Math.min(Math.ceil(wanted.size / 10) || 1, STOPS_AT_ONCE))
  const overlapsStopped = overlapsAny(all.filter(({ ID }) => wanted.has(ID)))
  for (const other of new Set([...selected, ...all.filter(overlapsStopped)])) {
    if (wanted.has(other.ID)) continue
    io.err(listed(io, `Warning: ${targetOf(other)} is still drained by drain ${other.ID}: ${other.Reason}`))
  }
  return code
}

const keyOf = (...names: string[]) => JSON.stringify(names.map((name) => name.toLowerCase()))
const same = (a: string, b: string) => a.toLowerCase() === b.toLowerCase()

/** Two drains on a node overlap if they have the same instance, or if either is that of the whole node. */
function overlapsAny(drains: readonly Drain[]): (other: Drain) => boolean {
  const nodes = new Set(drains.map(({ Node }) => keyOf(Node)))
  const targets = new Set(drains.map(({ Node, ServiceID }) => keyOf(Node, ServiceID)))
  return ({ Node, ServiceID }) =>
    ServiceID === '' ? nodes.has(keyOf(Node)) : targets.has(keyOf(Node, '')) || targets.has(keyOf(Node, ServiceID))
}

function selectedBy({ service, node, id }: Selection): (drain: Drain) => boolean {
  const matches = (wanted: string | undefined, actual: string) => wanted === undefined || same(wanted, actual)
  if (!service && !id) return ({ Node, ServiceID }) => ServiceID === '' && matches(node, Node)
  return (each) => matches(node, each.Node) && matches(service, each.ServiceName) && matches(id, each.ServiceID)
}

/** A token may stop a drain that it cannot list, so an unknown ID is passed on. */
function fullId(prefix: string, all: readonly Drain[]): string {
  const found = all.filter(({ ID }) => ID.startsWith(prefix.toLowerCase()))
  if (found.length > 1) throw new Error(`${found.length} drains have an ID that starts with ${JSON.stringify(prefix)}`)
  return found[0]?.ID ?? prefix
}

function usageProblem(flags: Selection, args: readonly string[]): string | undefined {
  // An unset shell variable must not widen the selection.
  const empty = SELECTORS.find((name) => flags[name] === '')
  if (empty !== undefined) return `-${empty} needs a value`
  if (args.length > 0) return `Too many arguments (expected 0, got ${args.length})`
  return formatProblem(flags.format)
}

function accountName({ env }: Io): string {
  try {
    return env.SUDO_USER || userInfo().username
  } catch {
    // The user ID of a container may have no account.
    return ''
  }
}

function targetOf({ Node, ServiceID }: Drain): string {
  return ServiceID === '' ? `node ${Node}` : `${ServiceID}${Node && ` on ${Node}`}`
}

const inSeconds = (time: string) => time.replace(/\.\d+/, '')

function printStarted(io: Io, drain: Drain): void {
  const what = `${targetOf(drain)}${drain.EndsAt === null ? '' : ` until ${inSeconds(drain.EndsAt)}`}`
  io.out(listed(io, drain.ID === '' ? `Would drain ${what}` : `Started drain ${drain.ID} of ${what}`))
  if (!drain.Registered)
    io.err(listed(io, `Warning: ${targetOf(drain)} is not in the catalog. The drain applies when it registers.`))
}

/** Whether it has kept the end of the drain that it renews. The servers round a duration up. */
function outlasts({ StartedAt, EndsAt }: Drain, duration: string | undefined): boolean {
  const wantedMs = parseAge(duration ?? '')
  if (!wantedMs) return false
  return EndsAt === null || Date.parse(EndsAt) - Date.parse(StartedAt) > wantedMs + 1
}

const keptEnd = (drain: Drain) =>
  `Warning: ${targetOf(drain)} was already drained with this reason, author and token, so the drain still lasts until ${drain.EndsAt === null ? 'it is stopped' : inSeconds(drain.EndsAt)}. To shorten it, stop it. For a separate drain, give another -reason.`

const HEADER = ['ID', 'Node', 'Service', 'Instance', 'Registered', 'Author', 'Started', 'Ends', 'Reason']

function rowOf({ ID, Node, ServiceName, ServiceID, Registered, Author, StartedAt, EndsAt, Reason }: Drain): string[] {
  const times = [StartedAt, EndsAt ?? ''].map(inSeconds)
  return [ID, Node, ServiceName, ServiceID, Registered ? 'yes' : 'no', shownAuthor(Author), ...times, Reason].map(
    (cell) => cell || '-',
  )
}

/** In a column of its own, since an author can be any text. */
function withLogins(table: string[][], drains: readonly Drain[]): string[][] {
  if (!drains.some(({ Identity }) => Identity)) return table
  const column = ['Logged In As', ...drains.map(({ Identity }) => Identity ?? '-')]
  return table.map((row, at) => row.toSpliced(-1, 0, column[at]!))
}

export const commands = { drain, 'drain list': list, 'drain start': start, 'drain stop': stop }
