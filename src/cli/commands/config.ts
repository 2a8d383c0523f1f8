/** `consul config`: manages config entries. */

import type { ConfigEntry } from '../../api/endpoints/config.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { messageOf } from '../../base/message-of.ts'
import { isConfigKind, MESH_NAME } from '../../model/config-entries/config-entry.ts'
import { withConnectError } from '../client.ts'
import { command, fail, group, type Io } from '../command.ts'
import { boolFlag, stringFlag, uint64Flag } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS } from '../http-flags.ts'
import { readTextArgument } from '../input.ts'
import { listed } from '../terminal.ts'

const KIND = stringFlag('kind', 'Kind of the config entry, such as service-defaults.')
const NAME = stringFlag('name', 'Name of the config entry.')
/** "Error connect" is Consul's own typo, which only its `config` commands have. */
const withAgent = withConnectError('Error connect to Consul agent')

const config = group(
  'consul config <subcommand> [options] [args]',
  `Manages config entries: cluster-wide settings such as service and proxy defaults, routes and gateways.

    $ consul config write web.hcl
    $ consul config read -kind service-defaults -name web
    $ consul config list -kind service-defaults
    $ consul config delete -kind service-defaults -name web

Each subcommand has its own help.`,
)

const write = command({
  usage: 'consul config write [options] <configuration>',
  about:
    'Creates or replaces a config entry. The argument is the path of an HCL or JSON file, or - for standard input.',
  flags: [
    ...ALL_HTTP_FLAGS,
    boolFlag('cas', "Check-and-set: write only if the entry's ModifyIndex equals -modify-index."),
    uint64Flag('modify-index', 'Expected ModifyIndex for -cas.'),
  ],
  async run(io, flags, args) {
    if (args.length !== 1)
      return fail(io, 'Must provide exactly one positional argument to specify the config entry to write')
    if (!flags.cas && flags['modify-index']) return fail(io, 'Cannot specify -modify-index without -cas')
    let entry: ConfigEntry
    try {
      entry = await decodeEntry(readSource(args[0]!, io))
    } catch (error) {
      return fail(io, messageOf(error))
    }
    const name = titleOf(entry)
    const errorPrefix = `Error writing config entry ${name}`
    return withAgent(io, flags, errorPrefix, async (consul) => {
      const cas = flags.cas ? Number(flags['modify-index'] ?? 0n) : undefined
      if (!(await consul.config.set(entry, { cas }))) return fail(io, `Config entry not updated: ${name}`)
      io.out(`Config entry written: ${name}`)
      return 0
    })
  },
})

/** Returns `kind/name`. The mesh entry is a singleton whose file has no name, so its fixed name is used. */
function titleOf({ Kind, Name }: ConfigEntry): string {
  return `${Kind}/${Kind === 'mesh' ? MESH_NAME : Name}`
}

function readSource(source: string, io: Io): string {
  const failure = (reason: string) => new Error(`Failed to load data: ${reason}`)
  if (source === '') throw failure("Failed to load data: must specify a file path or '-' for stdin")
  try {
    return readTextArgument(io, source === '-' ? source : `@${source}`)
  } catch (error) {
    throw failure(messageOf(error))
  }
}

/** Parses a config entry. Fields other than kind and name are validated by the server. */
async function decodeEntry(source: string): Promise<ConfigEntry> {
  const failure = (reason: string) => new Error(`Failed to decode config entry input: ${reason}`)
  const { plainConfig } = await import('../../agent/config/input/plain.ts')
  let raw: Record<string, unknown>
  try {
    raw = plainConfig(source)
  } catch (error) {
    throw failure(`Failed to decode config entry input: ${messageOf(error)}`)
  }
  const kind = 'Kind' in raw ? raw.Kind : raw.kind
  if (kind === undefined) throw failure('Payload does not contain a kind/Kind key at the top level')
  if (typeof kind !== 'string') throw failure('Kind value in payload is not a string')
  if (!isConfigKind(kind)) throw failure(`invalid config entry kind: ${kind}`)
  const { kind: _kind, name: _name, ...others } = raw
  const name = raw.Name ?? raw.name ?? ''
  if (typeof name === 'object') throw failure('Name value in payload is not a string')
  return { ...others, Kind: kind, Name: name as string }
}

const read = command({
  usage: 'consul config read [options] -kind <config kind> -name <config name>',
  about: 'Prints a config entry as JSON.',
  flags: [...ALL_HTTP_FLAGS, KIND, NAME],
  async run(io, flags) {
    const { kind = '', name = '' } = flags
    if (!requireKindAndName(io, kind, name)) return 1
    const errorPrefix = `Error reading config entry ${kind}/${name}`
    return withAgent(io, flags, errorPrefix, async (consul) => {
      const { value } = await consul.config.get(kind, name, { stale: flags.stale }).catch(rethrowKindError)
      io.out(formatEntry(value))
      return 0
    })
  },
})

/** Strips the HTTP status from an invalid-kind error. The check is left to the servers, which may know newer kinds. */
function rethrowKindError(error: unknown): never {
  const kindError = /invalid config entry kind: [^)\s]*/.exec(messageOf(error))
  throw kindError === null ? error : new Error(kindError[0], { cause: error })
}

/** Fields that Consul's CLI omits when empty, although the API returns them. `Hash` is always omitted. */
const OMIT_IF_EMPTY = new Set(['Protocol', 'Config', 'Routes', 'Splits', 'Services'])

function formatEntry(entry: ConfigEntry): string {
  const fields = Object.entries(entry).filter(
    ([name, value]) => name !== 'Hash' && (!OMIT_IF_EMPTY.has(name) || (value !== '' && value !== null)),
  )
  return JSON.stringify(Object.fromEntries(fields), null, 4).replace(
    /[<>&]/g,
    (char) => `\\u00${char.charCodeAt(0).toString(16)}`,
  )
}

const list = command({
  usage: 'consul config list [options] -kind <config kind>',
  about: 'Lists the names of all config entries of a kind.',
  flags: [
    ...ALL_HTTP_FLAGS,
    KIND,
    stringFlag(
      'filter',
      'Show only entries that match this filter expression. Supported for the kind service-defaults.',
    ),
  ],
  async run(io, flags) {
    const { kind = '', filter } = flags
    if (!requireKindAndName(io, kind)) return 1
    return withAgent(io, flags, `Error listing config entries for kind ${quoteGo(kind)}`, async (consul, filtering) => {
      const { value } = await consul.config.list(kind, { stale: flags.stale, filter })
      if (value.length === 0 && (await filtering.isHidden())) return 1
      for (const { Name } of value) io.out(listed(io, Name))
      return 0
    })
  },
})

const remove = command({
  usage: 'consul config delete [options] (-kind <config kind> -name <config name> | -filename <file>)',
  about: 'Deletes a config entry, identified by kind and name or by a file that defines it.',
  flags: [
    ...ALL_HTTP_FLAGS,
    KIND,
    NAME,
    stringFlag('filename', 'HCL or JSON file that defines the entry to delete.'),
    boolFlag('cas', "Check-and-set: delete only if the entry's ModifyIndex equals -modify-index."),
    uint64Flag('modify-index', 'Expected ModifyIndex for -cas.'),
  ],
  async run(io, flags) {
    const { filename = '', kind = '', name = '' } = flags
    const cas = Number(flags['modify-index'] ?? 0n)
    const problem =
      filename !== '' && `${kind}${name}` !== ''
        ? "filename can't be used with kind or name"
        : `${filename}${kind}${name}` === ''
          ? 'Must specify the -kind or -filename parameter'
          : undefined
    if (problem !== undefined) io.err(problem)
    if (problem !== undefined || (filename === '' && !requireKindAndName(io, kind, name))) return 1
    if ((flags.cas === true) !== cas > 0) {
      io.err(
        flags.cas
          ? 'Must specify a -modify-index greater than 0 with -cas'
          : 'Cannot specify -modify-index without -cas',
      )
      return 1
    }
    let entry = { Kind: kind, Name: name } as ConfigEntry
    try {
      if (filename !== '') entry = await decodeEntry(readSource(filename, io))
    } catch (error) {
      return fail(io, messageOf(error))
    }
    const title = titleOf(entry)
    return withAgent(io, flags, `Error deleting config entry ${title}`, async (consul) => {
      const Name = title.slice(entry.Kind.length + 1)
      if (!(await consul.config.delete(entry.Kind, Name, { cas: flags.cas ? cas : undefined })))
        return fail(io, `Config entry not deleted: ${title}`)
      io.out(`Config entry deleted: ${title}`)
      return 0
    })
  },
})

function requireKindAndName(io: Io, kind: string, name?: string): boolean {
  if (kind === '') io.err('Must specify the -kind parameter')
  else if (name === '') io.err('Must specify the -name parameter')
  else return true
  return false
}

export const commands = {
  config,
  'config delete': remove,
  'config list': list,
  'config read': read,
  'config write': write,
}
