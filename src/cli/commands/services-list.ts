/** `consul services list`: the services with their healthy counts, or the instances of one. Consul lacks it. */
import type { Consul, ReadOptions } from '../../api/index.ts'
import type { QueryMeta, Reply } from '../../api/transport/client.ts'
import { pause } from '../../api/transport/retry.ts'
import { RETRIED_TIMEOUT_MS } from '../../api/transport/timeouts.ts'
import { keepLive } from '../../api/watching/live.ts'
import { messageOf } from '../../base/message-of.ts'
import { escapeControls } from '../../base/text/controls.ts'
import type { Millis } from '../../base/text/units.ts'
import { type Filtering, withAgent } from '../client.ts'
import { command, fail, type Io } from '../command.ts'
import { requireServiceRead } from '../filtered.ts'
import { boolFlag, FORMAT, formatProblem, stringFlag, stringsFlag } from '../flag-kinds.ts'
import { HTTP_FLAGS } from '../http-flags.ts'
import {
  countInstances,
  type Instance,
  type NodeIdentity,
  readCounts,
  readInstances,
  readLocalInstances,
  readLocalNode,
  type Selection,
  type ServiceCounts,
} from '../instances.ts'
import { interruptible } from '../interrupt.ts'
import { listed, printColumns, printJson } from '../terminal.ts'

/** An agent's own lists have no blocking queries, and the counts of all services change with any instance. */
const POLL_MS: Millis = 1000
const REASON_CHARS_MAX = 160
const NO_META: QueryMeta = { index: 0, knownLeader: false, lastContactMs: 0, cacheHit: false }

type Rows = Instance[] | ServiceCounts[]
type Read = (options: ReadOptions) => Promise<Reply<Rows>>

const list = command({
  usage: 'consul services list [options] [NAME]',
  about: `Lists the services, each with its numbers of healthy and failing instances. With a name, it lists that service's instances: where they are, their status, and why they fail. An instance is healthy if all its checks and those of its node pass. It shows what the token may read, which takes service:read and node:read.

    $ consul services list
    $ consul services list web
    $ consul services list -passing -tag=v1 -format=json web
    $ consul services list -filter='Node.Meta.rack == "r1"' -watch web`,
  flags: [
    ...HTTP_FLAGS,
    FORMAT,
    stringFlag(
      'filter',
      'Select the instances that match this filter expression. It has the selectors of /v1/health/service, such as Service.Meta.version, or with -local those of /v1/agent/services, such as Meta.version.',
    ),
    boolFlag('local', "Show the agent's own services and checks instead of the catalog's. It needs no server."),
    boolFlag('passing', 'Select only healthy instances.'),
    stringFlag('peer', 'Show what was imported from this peer.'),
    stringsFlag('tag', 'Select the instances with this tag. May be repeated, to require several.'),
    boolFlag('watch', 'Print the list again whenever it changes, until interrupted. In JSON, each list is one line.'),
  ],
  async run(io, flags, args) {
    const { tag: tags = [], passing = false, filter, peer, local = false, stale } = flags
    const [name] = args
    const problem = formatProblem(flags.format)
    if (problem !== undefined) return fail(io, problem)
    if (args.length > 1)
      return fail(io, `Too many arguments (expected at most 1, got ${args.length}). Put the options before the name.`)
    // An unset shell variable must not widen the selection.
    if (name === '' || tags.includes('') || peer === '') return fail(io, 'A name, -tag or -peer cannot be empty')
    if (local && (peer || flags.datacenter)) return fail(io, 'Cannot combine -local with -peer or -datacenter')
    const isJson = flags.format === 'json'
    async function print(consul: Consul, filtering: Filtering): Promise<number> {
      const selection = { tags, passing, filter, peer }
      const read = local ? localReader(io, consul, name, selection) : catalogReader(consul, name, selection)
      if (flags.watch) {
        const show = (rows: Rows) => {
          printChange(io, rows, isJson)
          return filtering.warn()
        }
        return interruptible((signal) => watch(io, read, show, { stale, signal }))
      }
      const { value: rows } = await read({ stale })
      const selects = tags.length > 0 || passing || filter !== undefined
      if (rows.length === 0 && !selects && (await filtering.isHidden())) return 1
      if (isJson) printJson(io, rows)
      else if (rows.length === 0) io.err(`No ${name === undefined ? 'services' : 'instances'} match the given query.`)
      else printTable(io, rows)
      return 0
    }
    const onlyService = local ? name : undefined
    return withAgent(io, flags, 'Error listing the services', print, undefined, { onlyService })
  },
})

export const commands = { 'services list': list }

function catalogReader(consul: Consul, name: string | undefined, selection: Selection): Read {
  return async (options) => {
    if (name === undefined) {
      if (options.index !== undefined) await pause(POLL_MS, options.signal)
      return readCounts(consul, selection, options)
    }
    const reply = await readInstances(consul, name, selection, options)
    // Imported services follow other rules.
    if (reply.value.length === 0 && !selection.peer) await requireServiceRead(consul, name)
    return reply
  }
}

function localReader(io: Io, consul: Consul, name: string | undefined, selection: Selection): Read {
  let node: NodeIdentity | undefined
  return async ({ index, signal, timeoutMs }) => {
    const options = { signal, timeoutMs }
    const isFirst = index === undefined
    if (!isFirst) await pause(POLL_MS, signal)
    if (isFirst && name !== undefined) node = await readLocalNode(consul, options)
    const instances = await readLocalInstances(consul, node, name, selection, options)
    if (name === undefined) return { value: countInstances(instances), meta: NO_META }
    if (instances.length === 0) await requireServiceRead(consul, name)
    if (isFirst && node === undefined) io.err("Warning: the token needs agent:read to see the node's name and address.")
    return { value: instances, meta: NO_META }
  }
}

/** Outlasts elections and restarts of the agent. */
async function watch(
  io: Io,
  read: Read,
  show: (rows: Rows) => Promise<void>,
  { stale, signal }: { stale: boolean | undefined; signal: AbortSignal },
): Promise<number> {
  let isFailing = false
  function onError(error: unknown): void {
    if (!isFailing) io.err(listed(io, `Retrying after an error: ${messageOf(error)}`))
    isFailing = true
  }
  async function readChange(options: ReadOptions, previous: Rows | undefined) {
    const { value, meta } = await read(options)
    // The list is shown again after an error, as a sign that it is current.
    const isSame = !isFailing && previous !== undefined && JSON.stringify(value) === JSON.stringify(previous)
    isFailing = false
    return { value: isSame ? previous : value, meta, entries: value.length }
  }
  try {
    const live = await keepLive(
      readChange,
      { stale, signal, onError, timeoutMs: RETRIED_TIMEOUT_MS },
      { helper: 'services list', subject: '' },
    )
    for await (const rows of live) {
      await show(rows)
      if (io.isOutClosed?.()) await live.stop()
    }
  } catch (error) {
    if (!signal.aborted) throw error
  }
  return 0
}

function printChange(io: Io, rows: Rows, isJson: boolean): void {
  if (isJson) return io.out(escapeControls(JSON.stringify(rows)))
  io.out(new Date().toISOString().replace(/\.\d+/, ''))
  if (rows.length === 0) io.out('Nothing matches the given query.')
  else printTable(io, rows)
  io.out('')
}

const INSTANCE_HEADER = ['ID', 'Node', 'Address', 'Tags', 'Status', 'Reason']
const SERVICE_HEADER = ['Service', 'Healthy', 'Warning', 'Critical', 'Tags']

/** @param rows at least one */
function printTable(io: Io, rows: Rows): void {
  const cells = rows.map((row) => ('ID' in row ? instanceRow(row) : serviceRow(row)).map((cell) => cell || '-'))
  printColumns(io, ['ID' in rows[0]! ? INSTANCE_HEADER : SERVICE_HEADER].concat(cells))
}

function serviceRow({ Name, Instances, Passing, Warning, Critical, Tags }: ServiceCounts): string[] {
  return [Name, `${Passing}/${Instances}`, String(Warning), String(Critical), Tags.join(',')]
}

function instanceRow({ ID, Node, Address, Port, SocketPath, Tags, Status, Failures }: Instance): string[] {
  const host = Address.includes(':') && Port !== 0 ? `[${Address}]` : Address
  const address = SocketPath ?? (Port === 0 ? host : `${host}:${Port}`)
  return [ID, Node, address, Tags.join(','), Status, reasonOf(Failures)]
}

/** One short line about the worst check. The JSON has them all, in full. */
function reasonOf([worst, ...others]: Instance['Failures']): string {
  if (worst === undefined) return ''
  // Maintenance mode has its reason in the notes.
  const text = `${worst.Name || worst.CheckID}: ${worst.Output.trim() || worst.Notes || 'no output yet'}`
  const chars = [...text.replace(/\s+/g, ' ').slice(0, 2 * REASON_CHARS_MAX + 1)]
  const line = chars.length > REASON_CHARS_MAX ? `${chars.slice(0, REASON_CHARS_MAX).join('')}...` : chars.join('')
  return others.length === 0 ? line : `${line} (and ${others.length} more)`
}
