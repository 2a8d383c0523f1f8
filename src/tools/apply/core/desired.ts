/** Turns the files of a directory into the state that they describe. */
import { plainConfig } from '../../../agent/config/input/plain.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import { HclError, parseHcl } from '../../../base/hcl/hcl.ts'
import { messageOf } from '../../../base/message-of.ts'
import { decodeByMark, textOfFile } from '../../../base/text/file-text.ts'
import { fold } from '../../../base/text/text.ts'
import { parseExport } from '../../../cli/kv/import-file.ts'
import { boolean, list, map, plainStruct, string } from '../../../model/fields.ts'
import { INVENTORY_PREFIX, TEAM_SET, teamOfSet } from '../../../model/kv/inventory.ts'
import { emptyFindings } from '../../../serve/http/decode/config-bodies.ts'
import { formatDecodeErrors } from '../../../serve/http/decode/weak-decode.ts'
import { weakOf } from '../../../serve/http/decode/weak-fields.ts'
import { writtenDefinition } from './definitions.ts'
import {
  type Definition,
  type DefinitionKind,
  type Fields,
  FOLDERS,
  hasPrefix,
  type Item,
  idOf,
  type Key,
  KINDS,
} from './items.ts'
import { KEYS_FILE, MANIFEST_FILE, type SetFile } from './paths.ts'
import { type Problem, problemIn, problemOf, Refusal, refuseIfAny } from './problems.ts'
import { isOfTeam, outsideTeam } from './team-sets.ts'

export interface Manifest {
  name: string
  /** Every key of the set has one of these. */
  prefixes: string[]
  /** The values under these prefixes are never shown. */
  secretPrefixes: string[]
  /** The syntax of the values under these prefixes is not checked. */
  uncheckedPrefixes: string[]
  /** By key. */
  flags: Map<string, bigint>
  allowsEmpty: boolean
}

export interface Desired {
  manifest: Manifest
  /** By ID. */
  items: Map<string, Item>
}

/** @throws Refusal with the problems of all files */
export function desiredState(files: readonly SetFile[]): Desired {
  const manifest = manifestOf(files.find(({ path }) => path === MANIFEST_FILE))
  const items = new Map<string, Item>()
  const problems: Problem[] = []
  for (const file of files) {
    try {
      for (const item of itemsOf(file, manifest)) {
        if (file.target !== undefined) item.source!.target = file.target
        const earlier = items.get(item.id)
        const fault = earlier ? `is also defined in ${earlier.source?.file}` : placementError(item, manifest)
        if (fault !== undefined) problems.push(problemOf(item, fault))
        items.set(item.id, item)
      }
    } catch (error) {
      problems.push(problemIn({ file: file.path, text: decodeByMark(file.bytes) }, messageOf(error)))
    }
  }
  for (const key of manifest.flags.keys()) {
    if (items.get(idOf('key', key))?.source?.file === `${FOLDERS.key}/${key}`) continue
    problems.push({ file: MANIFEST_FILE, message: `kv_flags names the key ${quoteGo(key)}, which has no file` })
  }
  refuseIfAny(problems)
  if (items.size === 0 && !manifest.allowsEmpty) {
    throw new Refusal(`the directory defines nothing. If that is intended, set allow_empty = true in ${MANIFEST_FILE}`)
  }
  return { manifest, items }
}

function placementError({ kind, name, id }: Item, { name: set, prefixes }: Manifest): string | undefined {
  const team = teamOfSet(set)
  if (team !== undefined && !isOfTeam(team, id)) return outsideTeam(team)
  if (kind !== 'key') return undefined
  if (name.startsWith(INVENTORY_PREFIX)) return `is under ${INVENTORY_PREFIX}, which holds the inventories`
  return hasPrefix(name, prefixes) ? undefined : `is under none of the kv_prefixes of ${MANIFEST_FILE}`
}

function itemsOf({ path, bytes }: SetFile, manifest: Manifest): Item[] {
  const keyOf = (name: string, value: Uint8Array, flags: bigint): Key => {
    return { kind: 'key', id: idOf('key', name), name, value, flags, source: { file: path } }
  }
  if (path === KEYS_FILE) {
    return parseExport(decode(bytes), '', () => {}).map(({ key, value, flags, expiresAt }) => {
      if (expiresAt !== undefined) throw new Error(`${quoteGo(key)} expires, so it cannot be part of a set`)
      return keyOf(key, value, flags)
    })
  }
  const kind = KINDS.find((each) => path.startsWith(`${FOLDERS[each]}/`))
  if (kind === undefined) return []
  const name = path.slice(FOLDERS[kind].length + 1)
  if (kind === 'key') return [keyOf(name, bytes, manifest.flags.get(name) ?? 0n)]
  return /\.(md|txt)$|(^|\/)(README|LICENSE)$/i.test(name) ? [] : [definitionIn(kind, path, decode(bytes))]
}

/** @throws Error with the reason */
export function definitionIn(kind: DefinitionKind, file: string, text: string): Definition {
  const extension = /\.(hcl|json)$/i.exec(file)
  if (extension === null) throw new Error('the name of a definition must end in .hcl or .json')
  // A failed save must not be taken for a policy without rules.
  if (text.trim() === '') throw new Error('the file is empty')
  if (/^json$/i.test(extension[1]!) && /^\s*(#|\/[/*])/.test(text)) throw new Error('JSON cannot have comments')
  const stem = file.slice(file.lastIndexOf('/') + 1, extension.index)
  const fields = kind === 'policy' && hasOnlyRules(text) ? { Rules: text } : fieldsIn(text)
  const field = NAMED_BY_FILE[kind]
  const isNamedByFile = field !== undefined && !Object.keys(fields).some((key) => fold(key) === fold(field))
  return { ...writtenDefinition(kind, isNamedByFile ? { [field]: stem, ...fields } : fields), source: { file, text } }
}

/** The field that defaults to the file's name. */
const NAMED_BY_FILE: Partial<Record<DefinitionKind, string>> = { policy: 'Name', role: 'Name', failover: 'Service' }

/** A policy's file holds either the rules alone, as `consul acl policy create -rules` reads them, or fields. */
function hasOnlyRules(text: string): boolean {
  return !Object.keys(parseHcl(text)).some((key) => /^(rules|name|description|datacenters|kind)$/i.test(key))
}

/** HCL lets the last of two values win, which would silently drop one of two definitions in a file. */
function fieldsIn(text: string): Fields {
  const fields = plainConfig(text)
  if (/^\s*\{/.test(text)) return fields
  parseHcl(text, {
    onRepeatedKey(key, at) {
      throw new HclError(at, `${quoteGo(key)} is set twice. A file holds one definition`)
    },
  })
  return fields
}

function decode(bytes: Uint8Array): string {
  const text = textOfFile(bytes)
  const invalid = text.search(/\p{Surrogate}/u)
  if (invalid < 0) return text
  throw new HclError({ line: text.slice(0, invalid).split('\n').length, column: 1 }, 'the text is not valid UTF-8')
}

const decodeManifest = weakOf(
  plainStruct('Manifest', {
    name: string,
    kv_prefixes: list(string),
    kv_secrets: list(string),
    kv_unchecked: list(string),
    kv_flags: map(string),
    allow_empty: boolean,
  }),
)

export const SET_NAME = new RegExp(`^[A-Za-z0-9][\\w.-]{0,127}$|${TEAM_SET.source}`)
export const SET_NAME_RULE =
  'must be 1 to 128 letters, digits, dots, dashes and underscores, or for a team @TEAM or @TEAM.NAME'

function manifestOf(file: SetFile | undefined): Manifest {
  if (file === undefined) {
    throw new Refusal(`the directory has no ${MANIFEST_FILE}. "consul export" writes one, or see "consul apply -help"`)
  }
  try {
    return parseManifest(decode(file.bytes))
  } catch (error) {
    throw new Refusal([problemIn({ file: file.path, text: decodeByMark(file.bytes) }, messageOf(error))])
  }
}

function parseManifest(text: string): Manifest {
  const findings = emptyFindings()
  const settings = decodeManifest(fieldsIn(text), '', findings)
  const error = formatDecodeErrors(findings)
  if (error !== undefined) throw new Error(error)
  if (findings.unused.length > 0) throw new Error(`unknown setting ${quoteGo(findings.unused[0]!)}`)
  if (!SET_NAME.test(settings.name)) throw new Error(`"name" ${SET_NAME_RULE}`)
  const prefixes = settings.kv_prefixes ?? []
  if (prefixes.some((prefix) => prefix !== '' && (prefix.startsWith('/') || !prefix.endsWith('/')))) {
    throw new Error('each of "kv_prefixes" must end in a slash and not begin with one, or be "" for the whole store')
  }
  const secretPrefixes = settings.kv_secrets ?? []
  const stray = secretsError(secretPrefixes, prefixes)
  if (stray !== undefined) throw new Error(`"kv_secrets" ${stray}`)
  const flags = Object.entries(settings.kv_flags ?? {}).map(([key, digits]): [string, bigint] => {
    const isExact = /^\d{1,20}$/.test(digits) && BigInt(digits) < 2n ** 64n && text.includes(digits)
    if (!isExact) throw new Error(`"kv_flags" needs a 64-bit integer in quotes for ${quoteGo(key)}`)
    return [key, BigInt(digits)]
  })
  return {
    name: settings.name,
    prefixes,
    secretPrefixes,
    uncheckedPrefixes: settings.kv_unchecked ?? [],
    flags: new Map(flags),
    allowsEmpty: settings.allow_empty,
  }
}

/** Whether a key can have both the prefix and one of the others. */
export function overlaps(prefix: string, others: readonly string[]): boolean {
  return others.some((other) => prefix.startsWith(other) || other.startsWith(prefix))
}

/** A secret prefix that can match no key would leave the secrets unprotected. */
export function secretsError(secretPrefixes: readonly string[], prefixes: readonly string[]): string | undefined {
  const stray = secretPrefixes.find((secret) => /^\/|\*/.test(secret) || !overlaps(secret, prefixes))
  return stray === undefined ? undefined : `has ${quoteGo(stray)}, which is not a prefix of the set's keys`
}
