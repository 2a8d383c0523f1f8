/** `consul kv get`, `put` and `delete`. Export and import are in kv-transfer.ts. */

import type { Consul } from '../../api/index.ts'
import type { KV, KVPair } from '../../api/kv/kv.ts'
import { formatGoDuration } from '../../base/go/duration.ts'
import { messageOf } from '../../base/message-of.ts'
import { bytesFromText } from '../../base/text/text.ts'
import { NANOS_PER_MS } from '../../base/text/units.ts'
import { parseAge } from '../../base/time/age.ts'
import { EXPIRE_AFTER_RANGE, isExpireAfter } from '../../model/kv/expiry.ts'
import { type Filtering, withAgent } from '../client.ts'
import { tabbed } from '../columns.ts'
import { command, fail, group, type Io } from '../command.ts'
import { namedFlag, stringFlag } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS } from '../http-flags.ts'
import { readArgument } from '../input.ts'
import { counted, MISSING_PREFIX, showKey } from '../kv/display.ts'
import { AT_FLAG, parsePoint } from '../kv/point.ts'
import { PAGE_SIZE_FLAG, printTree } from '../print-tree.ts'
import { listed, listedValue } from '../terminal.ts'

const kv = group(
  'consul kv <subcommand> [options] [args]',
  `Reads and writes the key/value store. Some examples:

Create or update a key with the value "5":

    $ consul kv put redis/config/connections 5

Read it:

    $ consul kv get redis/config/connections

Read it with its metadata:

    $ consul kv get -detailed redis/config/connections

Delete it:

    $ consul kv delete redis/config/connections

See who changed it, and put it back:

    $ consul kv history redis/config/connections
    $ consul kv restore -at=10m redis/config/connections

Each subcommand has its own help.`,
)

const get = command({
  usage: 'consul kv get [options] [KEY_OR_PREFIX]',
  about: `Prints the value of a key. A missing key is an error; an empty value prints an empty line. On a terminal, control characters are escaped.

    $ consul kv get foo

Use -detailed to include the key's metadata:

    $ consul kv get -detailed foo

Use -recurse to print all keys and values with the given prefix, or -keys for only the keys. Without an argument, the prefix is the whole store:

    $ consul kv get -recurse foo
    $ consul kv get -keys foo`,
  flags: [
    ...ALL_HTTP_FLAGS,
    AT_FLAG,
    { name: 'base64', kind: 'bool', help: 'Print values in base64.' },
    { name: 'detailed', kind: 'bool', help: 'Print indexes, flags and session together with the value.' },
    { name: 'keys', kind: 'bool', help: 'List the keys with the given prefix, without their values.' },
    PAGE_SIZE_FLAG,
    { name: 'recurse', kind: 'bool', help: 'Print all keys with the given prefix. With -keys, ignore -separator.' },
    stringFlag(
      'separator',
      'With -keys, truncate each key at the first separator after the prefix, like a directory listing.',
      '"/"',
    ),
  ],
  async run(io, flags, args) {
    const key = oneKey(io, args)
    if (key === undefined) return 1
    if (key === '' && !flags.recurse && !flags.keys) return fail(io, 'Error! Missing KEY argument')
    const pageSize = flags['page-size'] || undefined
    if (pageSize !== undefined && !flags.recurse && !flags.keys) {
      return fail(io, 'Error! -page-size requires -recurse or -keys')
    }
    if (pageSize !== undefined && flags.at !== undefined)
      return fail(io, 'Error! Cannot specify both -at and -page-size')
    const { stale, detailed, base64 } = flags
    async function print({ kv }: Consul, filtering: Filtering, key: string): Promise<number> {
      const at = parsePoint(flags.at)
      const exitCode = async (count: number) => (count === 0 && (await filtering.isHidden()) ? 1 : 0)
      if (flags.keys && flags.recurse && detailed) {
        const count = await printTree(io, kv, key, { stale, at, pageSize }, (pair, position) =>
          bytesFromText(`${position === 0 ? '' : '\n'}${tabbed(metadata(io, pair))}\n\n`),
        )
        return exitCode(count)
      }
      if (flags.keys) {
        const separator = flags.recurse ? '' : (flags.separator ?? '/')
        let count = 0
        for await (const keys of keyPages(kv, key, { stale, at, separator, pageSize })) {
          for (const each of keys) io.out(listed(io, each))
          count += keys.length
        }
        return exitCode(count)
      }
      if (flags.recurse) {
        const count = await printTree(io, kv, key, { stale, at, pageSize }, (pair, position) => {
          const before = detailed ? `${position === 0 ? '' : '\n'}${details(io, pair)}` : `${listed(io, pair.Key)}:`
          return listedValue(io, valueLine(before, pair, base64))
        })
        return exitCode(count)
      }
      const { value: pair } = await kv.get(key, { stale, at })
      if (pair === null) return fail(io, `Error! No key exists at: ${key}`)
      io.outBytes(listedValue(io, valueLine(detailed ? details(io, pair) : '', pair, base64)))
      return 0
    }
    // Without -page-size, a tree takes two requests, or one for each thousand keys.
    const keepAlive = pageSize !== undefined
    return withAgent(
      io,
      flags,
      'Error querying Consul agent',
      (consul, filtering) => print(consul, filtering, key),
      undefined,
      { keepAlive },
    )
  },
})

const put = command({
  usage: 'consul kv put [options] KEY [DATA]',
  about: `Creates or updates a key. Without DATA the value is empty:

    $ consul kv put webapp/beta/active

Use @FILE to read the value from a file, or - for standard input:

    $ consul kv put webapp/beta/active @settings.json
    $ echo "5" | consul kv put webapp/beta/active -

Write only if the key has not changed since it was read:

    $ consul kv put -cas -modify-index=844 config/redis/maxconns 5

Write only if the key does not exist:

    $ consul kv put -cas config/redis/maxconns 5

Delete the key after 30 seconds, unless it is written again:

    $ consul kv put -expire-after=30s workers/7 busy`,
  flags: [
    ...ALL_HTTP_FLAGS,
    {
      name: 'acquire',
      kind: 'bool',
      help: 'Write the value and lock the key with the session given by -session. The key is created if it does not exist.',
    },
    { name: 'base64', kind: 'bool', help: 'Decode the data from base64 before storing it.' },
    {
      name: 'cas',
      kind: 'bool',
      help: "Check-and-set: write only if the key's ModifyIndex equals -modify-index. If that is 0 or omitted, write only if the key does not exist.",
    },
    namedFlag(
      'expire-after',
      'duration',
      'Delete the key after this time, such as "30s" or "7d". A put without it clears the expiry.',
    ),
    {
      name: 'flags',
      kind: 'uint64',
      help: 'Unsigned 64-bit integer to store with the value, for use by applications.',
    },
    { name: 'modify-index', kind: 'uint64', help: 'Expected ModifyIndex for -cas.' },
    {
      name: 'release',
      kind: 'bool',
      help: 'Write the value and unlock the key, which must be held by the session given by -session.',
    },
    { name: 'session', kind: 'string', help: 'ID of the session that acquires or releases the lock.' },
  ],
  async run(io, flags, args) {
    const [key, data = ''] = args
    if (key === undefined) return fail(io, 'Error! Missing KEY argument')
    if (args.length > 2) return fail(io, `Error! Too many arguments (expected 1 or 2, got ${args.length})`)
    let value: Uint8Array<ArrayBuffer>
    try {
      value = readArgument(data, io)
    } catch (error) {
      return fail(io, `Error! ${messageOf(error)}`)
    }
    if (flags.base64) {
      const { decodeBase64 } = await import('../../base/text/base64.ts')
      const decoded = decodeBase64(Buffer.from(value).toString('latin1'))
      if (!decoded.ok) return fail(io, `Error! Cannot base 64 decode data: ${decoded.problem}`)
      value = decoded.bytes
    }
    const { acquire, release, cas, session = '', 'modify-index': modifyIndex = 0n } = flags
    if ((acquire || release) && session === '') {
      return fail(io, 'Error! Missing -session (required with -acquire and -release)')
    }
    // The write would go ahead without the condition that is dropped.
    if (!cas && modifyIndex !== 0n) return fail(io, 'Cannot specify -modify-index without -cas!')
    if ([cas, acquire, release].filter(Boolean).length > 1)
      return fail(io, 'Cannot specify more than one of -cas, -acquire and -release!')
    if (key.startsWith('/')) {
      return fail(io, `Error! Failed writing data: Invalid key. Key must not begin with a '/': ${key}`)
    }
    const duration =
      flags['expire-after'] === undefined
        ? undefined
        : Math.round((parseAge(flags['expire-after']) ?? 0) * NANOS_PER_MS)
    if (duration !== undefined && !isExpireAfter(duration))
      return fail(io, `Error! -expire-after must be ${EXPIRE_AFTER_RANGE}`)
    const expireAfter = duration === undefined ? undefined : formatGoDuration(duration)
    const errorPrefix = cas ? `Error! Did not write to ${key}` : 'Error! Failed writing data'
    return withAgent(io, flags, errorPrefix, async (consul) => {
      const condition = cas
        ? { cas: modifyIndex }
        : acquire
          ? { acquire: session }
          : release
            ? { release: session }
            : {}
      const written = await consul.kv.put(key, value, { flags: flags.flags, expireAfter, ...condition })
      if (written || !(cas || acquire || release)) {
        io.out(
          `Success! ${cas || !(acquire || release) ? 'Data written to' : acquire ? 'Lock acquired on' : 'Lock released on'}: ${key}`,
        )
        return 0
      }
      const reason = modifyIndex === 0n ? 'CAS performed with index=0 and key already exists.' : 'CAS failed'
      return fail(io, cas ? `${errorPrefix}: ${reason}` : `Error! Did not ${acquire ? 'acquire' : 'release'} lock`)
    })
  },
})

const remove = command({
  usage: 'consul kv delete [options] KEY_OR_PREFIX',
  about: `Deletes a key. Deleting a key that does not exist succeeds.

    $ consul kv delete foo

Use -recurse to delete all keys with the given prefix, here including "food" and "foo/bar":

    $ consul kv delete -recurse foo

Add -dry-run to list those keys first. The prefix / is the whole store.`,
  flags: [
    ...ALL_HTTP_FLAGS,
    {
      name: 'cas',
      kind: 'bool',
      help: "Check-and-set: delete only if the key's ModifyIndex equals -modify-index.",
    },
    { name: 'dry-run', kind: 'bool', help: 'With -recurse: list the keys without deleting them.' },
    { name: 'modify-index', kind: 'uint64', help: 'Expected ModifyIndex for -cas.' },
    { name: 'recurse', kind: 'bool', help: 'Delete all keys with the given prefix.' },
  ],
  async run(io, flags, args) {
    const key = oneKey(io, args)
    if (key === undefined) return 1
    const { recurse, cas, 'modify-index': modifyIndex = 0n } = flags
    if (key === '' && !recurse) return fail(io, 'Error! Missing KEY argument')
    if (cas && modifyIndex === 0n) return fail(io, 'Must specify -modify-index with -cas!')
    if (!cas && modifyIndex !== 0n) return fail(io, 'Cannot specify -modify-index without -cas!')
    if (recurse && cas) return fail(io, 'Cannot specify both -cas and -recurse!')
    if (!args[0]) return fail(io, `Error! ${MISSING_PREFIX}`)
    if (flags['dry-run']) {
      if (!recurse) return fail(io, 'Cannot specify -dry-run without -recurse!')
      return withAgent(io, flags, `Error listing prefix ${key}`, ({ kv }, filtering) =>
        previewDelete(io, kv, filtering, key),
      )
    }
    const errorPrefix = recurse
      ? `Error! Did not delete prefix ${key}`
      : cas
        ? `Error! Did not delete key ${key}`
        : `Error deleting key ${key}`
    return withAgent(io, flags, errorPrefix, async (consul) => {
      const deleted = await consul.kv.delete(key, recurse ? { recurse } : cas ? { cas: modifyIndex } : {})
      if (cas && !deleted) return fail(io, `${errorPrefix}: CAS failed`)
      io.out(`Success! Deleted ${recurse ? 'keys with prefix' : 'key'}: ${key}`)
      return 0
    })
  },
})

async function previewDelete(io: Io, kv: KV, filtering: Filtering, prefix: string): Promise<number> {
  const { value: keys } = await kv.keys(prefix)
  if (keys.length === 0 && (await filtering.isHidden())) return 1
  for (const key of keys) io.out(showKey(key))
  io.out(`Dry run: would delete ${counted(keys.length, 'key')} with prefix: ${showKey(prefix)}`)
  const folder = prefix === '' || prefix.endsWith('/') ? prefix : `${prefix}/`
  const outside = keys.filter((key) => !key.startsWith(folder))
  if (outside.length > 0 && outside.length < keys.length) {
    const others = `${counted(outside.length, 'key')} outside ${showKey(folder)}, such as ${showKey(outside.at(-1)!)}`
    io.err(`Warning: the prefix also matches ${others}. To delete only the folder, end the prefix with a slash.`)
  }
  return 0
}

/**
 * Returns the key argument without a leading slash, or "" if there is none. Prints an error and returns undefined if
 * there are several.
 */
export function oneKey(io: Io, args: string[]): string | undefined {
  if (args.length <= 1) return (args[0] ?? '').replace(/^\//, '')
  io.err(`Too many arguments (expected 1, got ${args.length})`)
  return undefined
}

async function* keyPages(
  kv: KV,
  prefix: string,
  { pageSize, ...options }: { stale?: boolean; at?: string; separator: string; pageSize?: number },
): AsyncGenerator<string[]> {
  if (pageSize === undefined) return yield (await kv.keys(prefix, options)).value
  let after: string | undefined
  do {
    const page = await kv.keysPage(prefix, { ...options, pageSize, after })
    yield page.value
    after = page.nextAfter
  } while (after !== undefined)
}

const NEWLINE = Buffer.from('\n')

function valueLine(before: string, pair: KVPair, base64: boolean | undefined): Uint8Array {
  const value = base64 ? Buffer.from(Buffer.from(pair.Value).toString('base64')) : pair.Value
  return Buffer.concat([Buffer.from(before), value, NEWLINE])
}

function metadata(io: Io, pair: KVPair): (readonly [label: string, text: string])[] {
  return [
    ['CreateIndex', String(pair.CreateIndex)],
    ...(pair.ExpiresAt === undefined ? [] : [['ExpiresAt', pair.ExpiresAt] as const]),
    ['Flags', String(pair.Flags)],
    ['Key', listed(io, pair.Key)],
    ['LockIndex', String(pair.LockIndex)],
    ['ModifyIndex', String(pair.ModifyIndex)],
    ['Session', pair.Session || '-'],
  ]
}

/** The text before the value. */
function details(io: Io, pair: KVPair): string {
  const text = tabbed([...metadata(io, pair), ['Value', '']])
  // The label of an empty value is not padded.
  return pair.Value.length === 0 ? text.trimEnd() : text
}

export const commands = { kv, 'kv get': get, 'kv put': put, 'kv delete': remove }
