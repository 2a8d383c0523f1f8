/** `consul intention`: manages which mesh services may connect to each other. */

import type { Intention, IntentionInput } from '../../api/endpoints/intention.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { messageOf } from '../../base/message-of.ts'
import { withAgent } from '../client.ts'
import { command, fail, group, type Io } from '../command.ts'
import { boolFlag, pairsFlag } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS } from '../http-flags.ts'
import { readTextFile } from '../input.ts'
import { parseJsonObject } from '../json-input.ts'
import { listed, printConsulColumns } from '../terminal.ts'

const HTTP = ALL_HTTP_FLAGS
const DEFAULT_NAMESPACE = 'default'

const intention = group(
  'consul intention <subcommand> [options] [args]',
  `Manages intentions, which control which mesh services may connect to each other.

    $ consul intention create web db
    $ consul intention create -deny web db
    $ consul intention check web db
    $ consul intention match db

Each subcommand has its own help.`,
)

const check = command({
  usage: 'consul intention check [options] SRC DST',
  about:
    'Checks whether service SRC may connect to service DST. The exit code is 0 if allowed, 1 if denied and 2 on errors.',
  flags: HTTP,
  async run(io, flags, args) {
    const [source, destination] = args
    if (args.length !== 2) {
      io.err('Error: command requires exactly two arguments: src and dst')
      return 2
    }
    let checked = false
    const code = await withAgent(io, flags, 'Error checking the connection', async (consul) => {
      const allowed = await consul.intention.check(source!, destination!, { stale: flags.stale })
      checked = true
      io.out(allowed ? 'Allowed' : 'Denied')
      return allowed ? 0 : 1
    })
    return checked ? code : 2
  },
})

const create = command({
  usage: 'consul intention create [options] SRC DST',
  about: 'Creates an intention that allows or denies connections from service SRC to service DST.',
  flags: [
    ...HTTP,
    boolFlag('allow', 'Allow the connections. This is the default.'),
    boolFlag('deny', 'Deny the connections.'),
    boolFlag('file', 'Treat the arguments as JSON files that each contain an intention.'),
    pairsFlag('meta', 'Metadata of the intention, as key=value. May be repeated.'),
    boolFlag('replace', 'Replace an existing intention with the same source and destination.'),
  ],
  async run(io, flags, args) {
    if (flags.allow && flags.deny) return fail(io, 'Only one of -allow or -deny may be specified.')
    let requests: IntentionInput[]
    try {
      requests = flags.file
        ? args.map(requestFromFile)
        : [requestFromArgs(args, flags.deny ? 'deny' : 'allow', flags.meta)]
    } catch (error) {
      return fail(io, `Error: ${messageOf(error)}`)
    }
    return withAgent(io, flags, 'Error', async (consul) => {
      for (const request of requests) {
        const [source, destination] = [targetName(request, 'Source'), targetName(request, 'Destination')]
        const between = `with source ${quoteGo(source)} and destination ${quoteGo(destination)}`
        try {
          if (flags.replace) {
            const before = await withContext(`looking up intention for replacement ${between}`, () =>
              consul.intention.getExact(source, destination),
            )
            if (before !== undefined) {
              const { Action, Permissions, Description = before.Description } = request
              await withContext(`replacing intention ${between}`, () =>
                hasId(before)
                  ? consul.intention.update(before.ID, request)
                  : consul.intention.upsert(source, destination, { Action, Permissions, Description }),
              )
              continue
            }
          }
          await withContext(`creating intention ${quoteGo(describe(request))}`, () => consul.intention.create(request))
        } catch (error) {
          return fail(io, `Error ${messageOf(error)}`)
        }
        io.out(`Created: ${describe(request)}`)
      }
      return 0
    })
  },
})

async function withContext<T>(what: string, run: () => Promise<T>): Promise<T> {
  try {
    return await run()
  } catch (error) {
    throw new Error(`${what}: ${messageOf(error)}`, { cause: error })
  }
}

function requestFromArgs(
  args: string[],
  Action: 'allow' | 'deny',
  meta: Record<string, string> | undefined,
): IntentionInput {
  const [source, destination] = args
  if (source === undefined || destination === undefined || args.length > 2) {
    throw new Error('Must specify two arguments: source and destination')
  }
  const [SourceNS, SourceName] = parseTarget(source, 'source')
  const [DestinationNS, DestinationName] = parseTarget(destination, 'destination')
  return {
    SourceNS,
    SourceName,
    DestinationNS,
    DestinationName,
    SourceType: 'consul',
    Action,
    Meta: meta === undefined || Object.keys(meta).length === 0 ? null : meta,
  }
}

function parseTarget(given: string, what: string): [namespace: string, name: string] {
  const slash = given.indexOf('/')
  if (slash < 0) return ['', given]
  const name = given.slice(slash + 1)
  if (name.includes('/')) throw new Error(`Invalid intention ${what}: target can contain at most one '/'`)
  return [given.slice(0, slash), name]
}

/** The fields that messages show. The agent checks the others. */
const DESCRIBED_FIELDS = ['SourceNS', 'SourceName', 'DestinationNS', 'DestinationName', 'Action'] as const

function requestFromFile(path: string): IntentionInput {
  const text = readTextFile(path)
  try {
    const request = parseJsonObject(text) as IntentionInput
    const invalid = DESCRIBED_FIELDS.find((field) => typeof ((request as Partial<Intention>)[field] ?? '') !== 'string')
    if (invalid !== undefined) throw new Error(`${invalid} must be a string`)
    return request
  } catch (error) {
    throw new Error(`${path}: ${messageOf(error)}`, { cause: error })
  }
}

type Side = 'Source' | 'Destination'

/** The default namespace is omitted. */
function targetName(row: Partial<Intention>, side: Side): string {
  const namespace = row[`${side}NS`] ?? ''
  const name = row[`${side}Name`] ?? ''
  return namespace === '' || namespace === DEFAULT_NAMESPACE ? name : `${namespace}/${name}`
}

function describe(row: Partial<Intention>): string {
  const count = row.Permissions?.length ?? 0
  const effect = count === 0 ? (row.Action ?? '') : `${count} permission${count === 1 ? '' : 's'}`
  return `${targetName(row, 'Source')} => ${targetName(row, 'Destination')} (${effect})`
}

/** Intentions defined in a config entry have no ID. */
const hasId = (found: Intention | undefined): found is Intention => found !== undefined && (found.ID ?? '') !== ''

function wrongCount(io: Io, { length }: readonly string[]): boolean {
  if (length === 1 || length === 2) return false
  io.err('command requires exactly 1 or 2 arguments')
  return true
}

const remove = command({
  usage: 'consul intention delete [options] SRC DST',
  about:
    'Deletes an intention, identified by source and destination or by ID. It is not an error if no intention exists for the source and destination.',
  flags: HTTP,
  async run(io, flags, args) {
    if (wrongCount(io, args)) return 1
    return withAgent(io, flags, 'Error deleting the intention', async (consul) => {
      const [source = '', destination] = args
      if (destination === undefined) await consul.intention.delete(source)
      else await consul.intention.deleteExact(source, destination)
      io.out('Intention deleted.')
      return 0
    })
  },
})

const get = command({
  usage: 'consul intention get [options] SRC DST',
  about: 'Shows an intention, identified by source and destination or by ID.',
  flags: HTTP,
  async run(io, flags, args) {
    if (wrongCount(io, args)) return 1
    return withAgent(io, flags, 'Error reading the intention', async (consul) => {
      const [source = '', destination] = args
      const { stale } = flags
      const found = await (destination === undefined
        ? consul.intention.get(source, { stale })
        : consul.intention.getExact(source, destination, { stale }))
      if (found === undefined) {
        const which =
          destination === undefined
            ? `ID ${quoteGo(source)}`
            : `source ${quoteGo(source)} and destination ${quoteGo(destination)}`
        return fail(io, `Intention not found with ${which}`)
      }
      printConsulColumns(io, detailsOf(found))
      if (found.Permissions?.length) io.out(`Permissions:\n${JSON.stringify(found.Permissions, null, 2)}`)
      return 0
    })
  },
})

const EXIT_EMPTY = 2

const list = command({
  usage: 'consul intention list [options]',
  about: 'Lists all intentions. The exit code is 2 if there are none.',
  flags: HTTP,
  run: (io, flags) =>
    withAgent(io, flags, 'Failed to retrieve the intentions list', async (consul) => {
      const { value } = await consul.intention.list({ stale: flags.stale })
      if (value.length === 0) {
        io.err('There are no intentions.')
        return EXIT_EMPTY
      }
      const rows = value.map((row) => [
        row.ID ?? '',
        targetName(row, 'Source'),
        row.Action ?? '',
        targetName(row, 'Destination'),
        String(row.Precedence),
      ])
      printConsulColumns(io, [['ID', 'Source', 'Action', 'Destination', 'Precedence'], ...rows])
      return 0
    }),
})

function detailsOf(row: Intention): string[][] {
  const rows = [
    ['Source:', targetName(row, 'Source')],
    ['Destination:', targetName(row, 'Destination')],
  ]
  if (row.Action) rows.push(['Action:', row.Action])
  if (row.ID) rows.push(['ID:', row.ID])
  if (row.Description) rows.push(['Description:', row.Description])
  for (const key of Object.keys(row.Meta ?? {}).sort()) rows.push([`Meta[${key}]:`, row.Meta![key]!])
  if (row.CreatedAt !== undefined) rows.push(['Created At:', localTime(new Date(row.CreatedAt))])
  return rows
}

/** Formats the time as RFC 850, in the local time zone. */
function localTime(time: Date): string {
  const parts = new Map(
    new Intl.DateTimeFormat('en-US', {
      weekday: 'long',
      day: '2-digit',
      month: 'short',
      year: '2-digit',
      hour: '2-digit',
      minute: '2-digit',
      second: '2-digit',
      hourCycle: 'h23',
      timeZoneName: 'short',
    })
      .formatToParts(time)
      .map(({ type, value }) => [type, value]),
  )
  const part = (name: Intl.DateTimeFormatPartTypes) => parts.get(name) ?? ''
  const date = `${part('day')}-${part('month')}-${part('year')}`
  return `${part('weekday')}, ${date} ${part('hour')}:${part('minute')}:${part('second')} ${part('timeZoneName')}`
}

const match = command({
  usage: 'consul intention match [options] SRC|DST',
  about: 'Lists the intentions that match a service, in order of evaluation.',
  flags: [
    ...HTTP,
    boolFlag('destination', 'Match the service as the destination. This is the default.'),
    boolFlag('source', 'Match the service as the source.'),
  ],
  async run(io, flags, args) {
    const [name] = args
    if (name === undefined || args.length > 1)
      return fail(io, 'Error: command requires exactly one argument: src or dst')
    if (flags.source && flags.destination)
      return fail(io, 'Error: only one of -source or -destination may be specified')
    return withAgent(io, flags, 'Error matching the connection', async (consul) => {
      const by = flags.source ? 'source' : 'destination'
      for (const row of await consul.intention.match(by, name, { stale: flags.stale }))
        io.out(listed(io, describe(row)))
      return 0
    })
  },
})

export const commands = {
  intention,
  'intention check': check,
  'intention create': create,
  'intention delete': remove,
  'intention get': get,
  'intention list': list,
  'intention match': match,
}
