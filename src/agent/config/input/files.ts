/**
 * Reads configuration files and directories in order of precedence, and parses each by its format. Their content is
 * validated elsewhere. Source: agent/config/builder.go (sourcesFromPath), config.go (FileSource).
 */

import { readdirSync, readFileSync, realpathSync, statSync } from 'node:fs'
import { getSystemErrorMap } from 'node:util'
import { HclBlocks, HclError, parseHcl, positionOf } from '../../../base/hcl/hcl.ts'
import { textOfFile } from '../../../base/text/file-text.ts'
import { lookalikeRemedy } from '../../../base/text/lookalikes.ts'
import { bytesFromText } from '../../../base/text/text.ts'
import { trimTrailing } from '../../../base/text/trim.ts'
import { JsonError, parseWholeJson } from '../../../wire/json/parse.ts'
import { ConfigError } from '../error.ts'

/**
 * The file system operations that configuration loading needs. On failure, each throws an Error whose message is the
 * reason.
 */
export interface ConfigDisk {
  kind(path: string): 'file' | 'folder' | 'missing'
  /** Resolves symbolic links. */
  resolve(path: string): string
  /** Bytes that are not valid UTF-8 become lone surrogates. */
  read(path: string): string
  /** The entry names of a directory. */
  list(path: string): string[]
}

export interface SourceText {
  name: string
  format: 'json' | 'hcl'
  text: string
}

export type ConfigFormat = '' | 'json' | 'hcl'

/** The files of a data directory that look like configuration. */
export const STATE_FILES = ['acl-tokens.json', 'auto-config.json', 'proconsul.json', 'server_metadata.json']
/** One of them shows that a configuration directory is a data directory too (host/disk/lock.ts). */
const LOCK_FILES = ['proconsul.lock', 'proconsul.flock']

/** Whether a file in a configuration directory is read. @param path with links resolved */
export const isConfigFile = (path: string, format: ConfigFormat) => format !== '' || formatOf(path) !== ''

/**
 * @param format '' detects it from each file's extension; other files in a directory are skipped with a warning
 * @throws ConfigError if a path cannot be read
 */
export function readSources(
  paths: readonly string[],
  format: ConfigFormat,
  disk: ConfigDisk,
): { sources: SourceText[]; warnings: string[] } {
  const sources: SourceText[] = []
  const warnings: string[] = []
  const add = (path: string, named: boolean) => {
    const kind = format === '' ? formatOf(named ? path.toLowerCase() : path) : format
    if (kind === '') {
      if (named) {
        throw new ConfigError(
          `${path} has neither a .hcl nor a .json extension: specify its format with -config-format`,
        )
      }
      warnings.push(`skipping file ${path}, extension must be .hcl or .json, or config format must be set`)
      return
    }
    sources.push({ name: path, format: kind, text: attempt(`config: failed to read ${path}: `, () => disk.read(path)) })
  }
  for (const path of paths) {
    const kind = attempt(`config: Open failed on ${path}. open ${path}: `, () => disk.kind(path))
    if (kind === 'missing') {
      throw new ConfigError(`config: Open failed on ${path}. open ${path}: no such file or directory`)
    }
    if (kind === 'file') {
      add(path, true)
      continue
    }
    const names = attempt(`config: Readdir failed on ${path}. `, () => disk.list(path))
    const isDataDir = names.some((name) => LOCK_FILES.includes(name))
    for (const name of names.sort(byBytes)) {
      if (isDataDir && STATE_FILES.includes(name)) continue
      const entry = `${trimTrailing(path, '/')}/${name}`
      const inner = attempt(`lstat ${entry}: `, () => disk.resolve(entry))
      if (attempt(`config: Stat failed on ${inner}. `, () => disk.kind(inner)) !== 'folder') add(inner, false)
    }
  }
  return { sources, warnings }
}

/** @throws ConfigError with the source's name, and the position if the parser reports one */
export function parseSource({ name, format, text }: SourceText): unknown {
  if (text === '') return null
  try {
    return format === 'hcl' ? parseHcl(text, { positions: true }) : parseConfigJson(text)
  } catch (error) {
    if (!(error instanceof HclError || error instanceof JsonError)) throw error
    throw new ConfigError(`failed to parse ${name}: ${error.message}`)
  }
}

/** @throws JsonError with the position */
export function parseConfigJson(text: string): unknown {
  try {
    return JSON.parse(text.toWellFormed())
  } catch (error) {
    try {
      parseWholeJson(bytesFromText(text))
    } catch (goError) {
      // Prefer Go's error message, which is what users search for.
      if (!(goError instanceof JsonError)) throw goError
      const { at = text.length, message } = goError
      throw new JsonError(`At ${positionIn(text, at)}: ${message}${lookalikeRemedy(text[at])}`)
    }
    throw new JsonError(reasonOf(error))
  }
}

/** Returns `line:column`. */
function positionIn(text: string, at = text.length): string {
  const lines = text.slice(0, at).split('\n')
  return `${lines.length}:${(lines.at(-1) ?? '').length + 1}`
}

const ODD_BYTE = /(?<![\uD800-\uDBFF])[\uDC00-\uDFFF]|[\uD800-\uDBFF](?![\uDC00-\uDFFF])/

/**
 * Warns about a JSON file that is not UTF-8: it loses its non-ASCII characters, which Consul does not report. (Such an
 * HCL file is rejected.)
 * @returns the warning, if any
 */
export function encodingWarning({ name, format, text }: SourceText): string | undefined {
  if (format !== 'json' || text.isWellFormed()) return undefined
  return `${name}: At ${positionIn(text, text.search(ODD_BYTE))}: this character is not valid UTF-8 and will be lost: save the file as UTF-8`
}

/**
 * In JSON the last of two duplicate keys wins, so an earlier service or check would be lost silently.
 * @returns a warning
 */
export function duplicateKeyWarning({ name, format, text }: SourceText): string | undefined {
  const duplicate = ['service', 'check'].find((key) => text.split(`"${key}"`).length > 2)
  if (format !== 'json' || duplicate === undefined) return undefined
  const position = positionOfSecond(text, duplicate)
  if (position === undefined) return undefined
  return `${name}: At ${position.line}:${position.column}: duplicate key ${duplicate}, only the last is used; for several, use the list ${duplicate}s`
}

/**
 * The position of the key's second occurrence. Parses the JSON text as HCL, because that parser keeps both duplicates.
 */
function positionOfSecond(text: string, key: string): ReturnType<typeof positionOf> {
  try {
    const blocks = parseHcl(text, { positions: true })[key]
    return blocks instanceof HclBlocks && blocks[1] !== undefined ? positionOf(blocks[1]) : undefined
  } catch (error) {
    // Some valid JSON, such as nested lists, is not valid HCL.
    if (error instanceof HclError) return undefined
    throw error
  }
}

export const nodeConfigDisk: ConfigDisk = {
  kind(path) {
    const stat = statSync(path, { throwIfNoEntry: false })
    if (stat === undefined) return 'missing'
    return stat.isDirectory() ? 'folder' : 'file'
  },
  resolve: (path) => realpathSync(path),
  read: (path) => textOfFile(readFileSync(path)),
  list: (path) => readdirSync(path),
}

function formatOf(path: string): ConfigFormat {
  if (path.endsWith('.json')) return 'json'
  return path.endsWith('.hcl') ? 'hcl' : ''
}

function byBytes(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b))
}

function attempt<T>(prefix: string, run: () => T): T {
  try {
    return run()
  } catch (error) {
    throw new ConfigError(prefix + reasonOf(error))
  }
}

/** The system's description of a failed system call, without the code and path. */
export function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  const errno = (error as NodeJS.ErrnoException).errno
  const known = typeof errno === 'number' ? getSystemErrorMap().get(errno) : undefined
  return known?.[1] ?? error.message
}
