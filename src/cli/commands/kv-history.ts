/** `consul kv history` and `diff`: what changed, when, and by whom. */
import type { Consul, KVPair, KVVersion } from '../../api/index.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { escapeControls } from '../../base/text/controls.ts'
import { byteKey } from '../../base/text/text.ts'
import { columnize } from '../columns.ts'
import { command } from '../command.ts'
import { boolFlag, FORMAT, intFlag } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS } from '../http-flags.ts'
import { escapeText, previewValue, showKey } from '../kv/display.ts'
import { keyArgument, suggest, withHistory } from '../kv/history-command.ts'
import { parsePoint, pointFlag } from '../kv/point.ts'
import { diffLines } from '../kv/value-diff.ts'

const VERSIONS_SHOWN = 20
/** Each description costs a request. */
const AUTHORS_MAX = 20

const history = command({
  usage: 'consul kv history [options] KEY',
  about: `Lists the versions of a key, newest first, with the time and the token of each change. For a token from a login, it shows who had logged in, and for others the description, as far as you may see these.

    $ consul kv history app/config

Versions are kept only where "consul kv retention" has set a rule. To print one in full:

    $ consul kv get -at=1234 app/config`,
  flags: [
    ...ALL_HTTP_FLAGS,
    intFlag('before', 'List only versions below this index.'),
    FORMAT,
    intFlag(
      'limit',
      `Maximum number of versions, or 0 for all. The default is ${VERSIONS_SHOWN}, and all with -format=json.`,
    ),
  ],
  run: (io, flags, args) =>
    withHistory(io, flags, async (consul) => {
      const key = keyArgument(args, false)
      const { format = 'pretty', before, stale, limit = format === 'json' ? 0 : VERSIONS_SHOWN } = flags
      if (format !== 'pretty' && format !== 'json') throw new Error(`Invalid format: ${format}`)
      if (limit < 0) throw new Error('-limit must not be negative')
      const { value: found } = await consul.kv.history(key, { stale, before, limit: limit && limit + 1 })
      if (found.length === 0) throw new Error(`No versions exist at: ${showKey(key)}`)
      const versions = limit === 0 ? found : found.slice(0, limit)
      if (format === 'json') return io.out(`[\n${versions.map(versionJson).join(',\n')}\n]`)
      io.out(versionTable(versions, await authorsOf(consul, versions)))
      if (found.length > versions.length) {
        io.err(`\nOlder versions: ${suggest(flags, ['history', `-before=${versions.at(-1)!.ModifyIndex}`], key)}`)
      }
      if (before) return
      const [latest, previous] = found as [KVVersion, KVVersion?]
      if (previous !== undefined) {
        io.err(`\nTo undo the last change: ${suggest(flags, ['restore', `-at=${latest.ModifyIndex - 1}`], key)}`)
      } else if (latest.Time === null) {
        io.err('\nNo change of this key is recorded. "consul kv retention" shows and sets where history is kept.')
      }
    }),
})

/** Written by hand because JSON.stringify cannot write the 64-bit flags. */
function versionJson({ Flags, Value, ...version }: KVVersion): string {
  const value = Value.length === 0 ? null : Buffer.from(Value).toString('base64')
  return `  ${JSON.stringify({ ...version, Value: value }).slice(0, -1)},"Flags":${Flags}}`
}

/** The descriptions of the tokens by accessor ID, as far as they exist and the caller may read them. */
async function authorsOf({ acl }: Consul, versions: readonly KVVersion[]): Promise<Map<string, string>> {
  const accessors = [...new Set(versions.map(({ AccessorID, Identity }) => (Identity ? '' : AccessorID)))]
    .filter(Boolean)
    .slice(0, AUTHORS_MAX)
  const descriptions = new Map<string, string>()
  for (const accessor of accessors) {
    try {
      descriptions.set(accessor, (await acl.tokens.read(accessor)).Description ?? '')
    } catch (error) {
      // The other lookups would be denied too, and each is logged.
      if (String(error).includes('Permission denied')) break
    }
  }
  return descriptions
}

function versionTable(versions: readonly KVVersion[], descriptions: ReadonlyMap<string, string>): string {
  const hasFlags = versions.some(({ Flags }) => Flags !== 0n)
  const rows = versions.map(({ ModifyIndex, Time, AccessorID, Identity, Flags, Deleted, Value, Session }) => {
    const description = descriptions.get(AccessorID)
    // Teams choose descriptions, which must not pass for a login.
    const name = Identity ? `(login) ${escapeControls(Identity)}` : description && quoteGo(description.slice(0, 40))
    const author = (escapeText(AccessorID) || '-') + (name ? ` ${name}` : '')
    const value = Deleted ? '(deleted)' : previewValue(Value) + (Session ? ' (locked)' : '')
    return [String(ModifyIndex), Time ?? '-', author, ...(hasFlags ? [String(Flags)] : []), value]
  })
  return columnize([['Index', 'Time', 'Changed By', ...(hasFlags ? ['Flags'] : []), 'Value'], ...rows])
}

const diff = command({
  usage: 'consul kv diff [options] KEY_OR_PREFIX',
  about: `Shows how values and flags have changed, as a unified diff. Without -at, it shows the last change of a key:

    $ consul kv diff app/config

Show what has changed under a prefix in the last ten minutes, or between two indexes:

    $ consul kv diff -recurse -at=10m app/
    $ consul kv diff -recurse -at=1200 -to=1234 app/

Control characters are printed as escapes, and binary values as their size and checksum.`,
  flags: [
    ...ALL_HTTP_FLAGS,
    pointFlag('at', 'The point to compare from.'),
    boolFlag('recurse', 'Compare all keys with the given prefix. Requires -at.'),
    pointFlag('to', 'The point to compare to, instead of now. Requires -at.'),
  ],
  run: (io, flags, args) =>
    withHistory(
      io,
      flags,
      async ({ kv }, filtering) => {
        const { recurse = false, stale } = flags
        const key = keyArgument(args, recurse)
        const [at, to] = [parsePoint(flags.at), parsePoint(flags.to)]
        async function read(at: string | undefined): Promise<KVPair[]> {
          if (recurse) return (await kv.list(key, { at, stale })).value
          const { value } = await kv.get(key, { at, stale })
          return value === null ? [] : [value]
        }
        async function lastChange(): Promise<[KVPair[], KVPair[]]> {
          if (recurse || to !== undefined) throw new Error(`-${recurse ? 'recurse' : 'to'} requires -at`)
          const [latest, previous] = (await kv.history(key, { stale, limit: 2 })).value
          if (latest === undefined) throw new Error(`No versions exist at: ${showKey(key)}`)
          if (previous === undefined && latest.CreateIndex !== latest.ModifyIndex) {
            throw new Error(`The previous version of ${showKey(key)} is not retained: see "consul kv retention"`)
          }
          const existing = (version?: KVVersion) => (version === undefined || version.Deleted ? [] : [version])
          return [existing(previous), existing(latest)]
        }
        const [before, after] = at === undefined ? await lastChange() : [await read(at), await read(to)]
        if (before.length + after.length === 0 && (await filtering.isHidden())) return 'hidden' as const
        let differs = false
        for (const [from, current] of paired(before, after)) {
          const lines = diffLines((from ?? current)!.Key, from, current)
          if (lines.length > 0) io.out(lines.join('\n'))
          differs ||= lines.length > 0
        }
        if (!differs) io.err('No differences in values or flags.')
        return undefined
      },
      flags.recurse ? args[0] : undefined,
    ),
})

/** Merges two lists that are sorted by key. */
function* paired(before: readonly KVPair[], after: readonly KVPair[]): Generator<[KVPair?, KVPair?]> {
  for (let [b, a] = [0, 0]; b < before.length || a < after.length;) {
    const [from, to] = [before[b], after[a]]
    if (from?.Key === to?.Key) yield [before[b++], after[a++]]
    else if (to === undefined || (from !== undefined && byteKey(from.Key) < byteKey(to.Key)))
      yield [before[b++], undefined]
    else yield [undefined, after[a++]]
  }
}

export const commands = { 'kv history': history, 'kv diff': diff }
