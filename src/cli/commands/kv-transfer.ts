/** `consul kv export` and `import`: transfer a tree of keys in Consul's JSON format. */

import type { Consul } from '../../api/index.ts'
import type { KVPair } from '../../api/kv.ts'
import { decodeBase64 } from '../../base/base64.ts'
import { textOfFile } from '../../base/file-text.ts'
import { messageOf } from '../../base/message-of.ts'
import { trimTrailing } from '../../base/trim.ts'
import type { WallMs } from '../../base/units.ts'
import { withAgent } from '../client.ts'
import { command, type Io } from '../command.ts'
import { stringFlag } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS } from '../http-flags.ts'
import { readArgument } from '../input.ts'
import { parseJsonInput, type Reviver } from '../json-input.ts'
import { AT_FLAG, parsePoint } from '../kv/point.ts'
import { PAGE_SIZE_FLAG, printTree } from '../print-tree.ts'
import { oneKey } from './kv.ts'

const exportTree = command({
  usage: 'consul kv export [KEY_OR_PREFIX]',
  about: `Prints all keys with the given prefix, with their flags and values, as JSON. "consul kv import" reads this format, so a tree can be copied between clusters. An expiring key has "expires_at".

    $ consul kv export vault`,
  flags: [...ALL_HTTP_FLAGS, AT_FLAG, PAGE_SIZE_FLAG],
  async run(io, flags, args) {
    const prefix = oneKey(io, args)
    if (prefix === undefined) return 1
    const print = async ({ kv }: Consul) => {
      const options = { stale: flags.stale, at: parsePoint(flags.at), pageSize: flags['page-size'] || undefined }
      const format = (pair: KVPair, at: number) => Buffer.from((at === 0 ? '[\n' : ',\n') + entryText(pair))
      // After an error the list stays open, so that no import accepts a part of it.
      io.out((await printTree(io, kv, prefix, options, format)) === 0 ? '[]' : '\n]')
      return 0
    }
    return withAgent(io, flags, 'Error querying Consul agent', print, undefined, { keepAlive: true })
  },
})

const importTree = command({
  usage: 'consul kv import [DATA]',
  about: `Imports keys from the output of "consul kv export". DATA is the JSON itself, @FILE to read a file, or - for standard input.

    $ consul kv import @tree.json
    $ consul kv export vault | ssh other consul kv import -

Use -prefix to import the keys under another path:

    $ consul kv import -prefix=backup @tree.json

A key with "expires_at" expires at that time, by this machine's clock. It is skipped if that time has passed.`,
  flags: [...ALL_HTTP_FLAGS, stringFlag('prefix', 'Prefix to add to every key, separated by a slash.')],
  async run(io, flags, args) {
    let entries: Entry[]
    try {
      entries = parseEntries(dataOf(args, io))
    } catch (error) {
      io.err(messageOf(error))
      return 1
    }
    return withAgent(io, flags, 'Error! Failed writing data', async (consul) => {
      for (const entry of entries) {
        const key = withPrefix(flags.prefix ?? '', entry.key)
        const value = decodeBase64(entry.value)
        if (!value.ok) {
          io.err(`Error base 64 decoding value for key ${entry.key}: ${value.problem}`)
          return 1
        }
        const leftMs = entry.expiresAt === undefined ? undefined : entry.expiresAt - Date.now()
        if (leftMs !== undefined && leftMs <= 0) {
          io.out(`Skipped, expired: ${key}`)
          continue
        }
        const expireAfter = leftMs === undefined ? undefined : `${leftMs}ms`
        try {
          await consul.kv.put(key, value.bytes, { flags: entry.flags, namespace: entry.namespace, expireAfter })
        } catch (error) {
          io.err(`Error! Failed writing data for key ${key}: ${messageOf(error)}`)
          return 1
        }
        io.out(`Imported: ${key}`)
      }
      return 0
    })
  },
})

/** Joins prefix and key with one slash. Other slashes in the key are preserved. */
function withPrefix(prefix: string, key: string): string {
  return prefix === '' ? key : `${trimTrailing(prefix, '/')}/${key.replace(/^\/+/, '')}`
}

interface Entry {
  key: string
  flags: bigint
  /** Base64-encoded. */
  value: string
  namespace?: string
  expiresAt?: WallMs
}

/**
 * Uses Consul's indentation and field order. Formatted by hand because JSON.stringify cannot write the 64-bit flags.
 */
function entryText(pair: KVPair): string {
  const value = Buffer.from(pair.Value).toString('base64')
  const fields = [`"key": ${goJson(pair.Key)}`, `"flags": ${pair.Flags}`, `"value": "${value}"`]
  if (pair.ExpiresAt !== undefined) fields.push(`"expires_at": ${goJson(pair.ExpiresAt)}`)
  return `\t{\n${fields.map((field) => `\t\t${field}`).join(',\n')}\n\t}`
}

/** Quotes a string like Go's encoder, which escapes HTML-sensitive characters. */
function goJson(text: string): string {
  return JSON.stringify(text).replace(
    /[<>&\u2028\u2029]/g,
    (mark) => `\\u${mark.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

class ImportError extends Error {
  override name = 'ImportError'
}

function dataOf(args: string[], io: Io): string {
  if (args.length === 0) throw new ImportError('Error! Missing DATA argument')
  if (args.length > 1) throw new ImportError(`Error! Too many arguments (expected 1, got ${args.length})`)
  if (args[0] === '') throw new ImportError('Error! Empty DATA argument')
  try {
    return textOfFile(readArgument(args[0]!, io))
  } catch (error) {
    throw new ImportError(`Error! ${messageOf(error)}`, { cause: error })
  }
}

const RFC_3339 = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/
const FLAGS_MAX = 2n ** 64n - 1n

/** Keeps all 64 bits. Tools that rewrite JSON may spell an integer as `1234.0` or `1e3`; other numbers stay as they are. */
const reviveFlags: Reviver = (key, value, context) => {
  if (!/^flags$/i.test(key) || typeof value !== 'number') return value
  const digits = /^(\d+)(?:\.0+)?$/.exec(context?.source ?? '')?.[1]
  if (digits !== undefined) return BigInt(digits)
  return Number.isSafeInteger(value) ? BigInt(value) : value
}

function parseEntries(text: string): Entry[] {
  let parsed: unknown
  try {
    parsed = parseJsonInput(text, reviveFlags)
  } catch (error) {
    throw new ImportError(`Cannot unmarshal data: ${messageOf(error)}`, { cause: error })
  }
  if (!Array.isArray(parsed)) throw new ImportError('Cannot unmarshal data: expected a JSON array')
  return parsed.map(readEntry)
}

function readEntry(item: unknown, at: number): Entry {
  const invalid = (reason: string) => new ImportError(`Cannot unmarshal data: entry ${at + 1}: ${reason}`)
  if (typeof item !== 'object' || item === null || Array.isArray(item)) throw invalid('expected a JSON object')
  // As in Go: field names are case-insensitive, and null is ignored.
  const given = Object.entries(item).filter(([, value]) => value !== null)
  const fields: Partial<Record<string, unknown>> = Object.fromEntries(
    given.map(([name, value]) => [name.toLowerCase(), value]),
  )
  const { key = '', flags = 0n, value = '', namespace, expires_at: expiry } = fields
  if (typeof key !== 'string' || typeof value !== 'string') throw invalid('key and value must be strings')
  if (typeof flags !== 'bigint' || flags < 0n || flags > FLAGS_MAX) {
    throw invalid(`flags must be an integer from 0 to ${FLAGS_MAX}`)
  }
  const expiresAt =
    expiry === undefined ? undefined : RFC_3339.test(String(expiry)) ? Date.parse(String(expiry)) : Number.NaN
  if (Number.isNaN(expiresAt)) throw invalid('expires_at must be an RFC 3339 time')
  return { key, flags, value, namespace: typeof namespace === 'string' ? namespace : undefined, expiresAt }
}

export const commands = { 'kv export': exportTree, 'kv import': importTree }
