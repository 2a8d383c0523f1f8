/** `consul kv export` and `import`: transfer a tree of keys in Consul's JSON format. */

import type { Consul } from '../../api/index.ts'
import type { KVPair } from '../../api/kv/kv.ts'
import { messageOf } from '../../base/message-of.ts'
import { type Filtering, withAgent } from '../client.ts'
import { command, type Io } from '../command.ts'
import { stringFlag } from '../flag-kinds.ts'
import { ALL_HTTP_FLAGS } from '../http-flags.ts'
import { readTextArgument } from '../input.ts'
import { counted } from '../kv/display.ts'
import { batchAt, writeBatch } from '../kv/import-batches.ts'
import { type ImportEntry, ImportError, parseExport } from '../kv/import-file.ts'
import { AT_FLAG, parsePoint } from '../kv/point.ts'
import { PAGE_SIZE_FLAG, printTree } from '../print-tree.ts'
import { withProgress } from '../progress.ts'
import { listed } from '../terminal.ts'
import { oneKey } from './kv.ts'

const exportTree = command({
  usage: 'consul kv export [KEY_OR_PREFIX]',
  about: `Prints all keys with the given prefix, with their flags and values, as JSON. "consul kv import" reads this format, so a tree can be copied between clusters. An expiring key has "expires_at".

    $ consul kv export vault`,
  flags: [...ALL_HTTP_FLAGS, AT_FLAG, PAGE_SIZE_FLAG],
  async run(io, flags, args) {
    const prefix = oneKey(io, args)
    if (prefix === undefined) return 1
    const print = async ({ kv }: Consul, filtering: Filtering) => {
      const options = { stale: flags.stale, at: parsePoint(flags.at), pageSize: flags['page-size'] || undefined }
      let count = 0
      const format = (pair: KVPair, at: number) => {
        count = at + 1
        return Buffer.from((at === 0 ? '[\n' : ',\n') + entryText(io, pair))
      }
      const describe = () => `Exporting: ${counted(count, 'key')}`
      const total = await withProgress(io, describe, () => printTree(io, kv, prefix, options, format))
      if (total === 0 && (await filtering.isHidden())) return 1
      // After an error the list stays open, so that no import accepts a part of it.
      io.out(total === 0 ? '[]' : '\n]')
      return 0
    }
    return withAgent(io, flags, 'Error querying Consul agent', print, undefined, {
      keepAlive: Boolean(flags['page-size']),
    })
  },
})

const importTree = command({
  usage: 'consul kv import [DATA]',
  about: `Imports keys from the output of "consul kv export". DATA is the JSON itself, @FILE to read a file, or - for standard input.

    $ consul kv import @tree.json
    $ consul kv export vault | ssh other consul kv import -

Use -prefix to import the keys under another path:

    $ consul kv import -prefix=backup @tree.json

The whole input is checked before the first key is written. Keys are written in their order, up to 64 in one transaction. A key with "expires_at" expires at that time, by this machine's clock. It is skipped if that time has passed.`,
  flags: [...ALL_HTTP_FLAGS, stringFlag('prefix', 'Prefix to add to every key, separated by a slash.')],
  async run(io, flags, args) {
    let entries: ImportEntry[]
    try {
      entries = parseExport(dataOf(args, io), flags.prefix ?? '', (line) => io.err(line))
    } catch (error) {
      io.err(messageOf(error))
      if (args.length === 1 && /^[^@[{][^\n]*\.json$/i.test(args[0]!))
        io.err('Hint: to read a file, put @ before its name.')
      return 1
    }
    const write = (consul: Consul) => writeEntries(io, consul, entries)
    return withAgent(io, flags, 'Error! Failed writing data', write, undefined, { keepAlive: true })
  },
})

function writeEntries(io: Io, consul: Consul, entries: readonly ImportEntry[]): Promise<number> {
  let done = 0
  // After a failure, such as of a proxy that allows only /v1/kv, no further transaction is tried.
  let usesBatches = true
  const describe = () => `Importing: ${done} of ${counted(entries.length, 'key')}`
  return withProgress(io, describe, async () => {
    while (done < entries.length) {
      const batch: ImportEntry[] = usesBatches ? batchAt(entries, done) : []
      if (batch.length > 0) {
        usesBatches = await writeBatch(consul, batch)
        if (!usesBatches) continue
        for (const { key } of batch) io.out(`Imported: ${listed(io, key)}`)
        done += batch.length
        continue
      }
      const { key, value, flags, namespace, expiresAt } = entries[done]!
      const leftMs = expiresAt === undefined ? undefined : expiresAt - Date.now()
      if (leftMs !== undefined && leftMs <= 0) {
        io.out(`Skipped, expired: ${listed(io, key)}`)
        done += 1
        continue
      }
      try {
        await consul.kv.put(key, value, {
          flags,
          namespace,
          expireAfter: leftMs === undefined ? undefined : `${leftMs}ms`,
        })
      } catch (error) {
        io.err(`Error! Failed writing data for key ${key}: ${messageOf(error)}`)
        if (done > 0) io.err(`Hint: the import stopped after ${done} of ${entries.length} keys. It is safe to repeat.`)
        return 1
      }
      io.out(`Imported: ${listed(io, key)}`)
      done += 1
    }
    return 0
  })
}

/**
 * Uses Consul's indentation and field order. Formatted by hand because JSON.stringify cannot write the 64-bit flags.
 */
function entryText(io: Io, pair: KVPair): string {
  const value = pair.Value.toBase64()
  const fields = [`"key": ${listed(io, goJson(pair.Key))}`, `"flags": ${pair.Flags}`, `"value": "${value}"`]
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

function dataOf(args: string[], io: Io): string {
  if (args.length === 0) throw new ImportError('Error! Missing DATA argument')
  if (args.length > 1) throw new ImportError(`Error! Too many arguments (expected 1, got ${args.length})`)
  if (args[0] === '') throw new ImportError('Error! Empty DATA argument')
  try {
    return readTextArgument(io, args[0])
  } catch (error) {
    throw new ImportError(`Error! ${messageOf(error)}`, { cause: error })
  }
}

export const commands = { 'kv export': exportTree, 'kv import': importTree }
