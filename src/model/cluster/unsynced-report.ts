/**
 * The unsynced report: the gossip tag in which an agent that cannot sync contradicts the catalog
 * (docs/internals/anti-entropy.md).
 *
 * The rows of an instance amount to a few statements, such as "it has the tag primary". A report refutes one in two
 * ways: by listing its hash, or by leaving it out of a Bloom filter of all statements that hold. The list is exact
 * however many instances the agent has. The filter covers what the agent does not know about the catalog, as after a
 * restart or a restore. A false positive of the filter can only hide a failure.
 */
import { fold } from '../../base/text/text.ts'

export const UNSYNCED_TAG = 'proconsul_us'
/** The tag of an agent that has started, and has not synced yet. */
export const STARTING = 's'

/** The ID "" stands for the node, whose checks count for all its instances. */
export const statements = {
  registered: (id: string, name: string) => `r${fold(id)}\0${fold(name)}`,
  inService: (id: string) => `m${fold(id)}`,
  notCritical: (id: string) => `c${fold(id)}`,
  /** Each of its checks has had a result since the agent started. */
  checked: (id: string) => `k${fold(id)}`,
  tagged: (id: string, tag: string) => `t${fold(id)}\0${fold(tag)}`,
  /** With `EnableTagOverride`, the catalog's tags count until the agent has newer ones. */
  tagsOverridden: (id: string) => `o${fold(id)}`,
  /** The agent has read the catalog since its start. Before that, it cannot tell whose tags are newer. */
  knowsCatalog: 'n',
  /** A sync may leave the rows that the agent does not have, since its token may not find or remove them. */
  keepsUnknownRows: 'u',
  /** Of a check that counts only if the catalog has it. These two are never in the filter. */
  checkPasses: (checkId: string) => `p${fold(checkId)}`,
  checkHasResult: (checkId: string) => `h${fold(checkId)}`,
  /** Listed to say that this check is one of exactly `count` that keep the instance out. It takes nothing out itself. */
  cause: (id: string, checkId: string, verdict: 'critical' | 'unchecked', count: number) =>
    `w${verdict}${count}\0${fold(id)}\0${checkId}`,
}

/** A report names no cause of an instance that has more. */
export const CAUSES_MAX = 8

export interface Statements {
  /** Without them, the report has no filter. */
  held: readonly string[] | undefined
  /** By instance, the most important first. The statements of one instance are listed together or not at all. */
  denied: readonly (readonly string[])[]
  /**
   * About rows and tags that the catalog probably lacks, and instances that are out of discovery already. They share
   * the remaining room with the filter.
   */
  deniedIfListed?: readonly string[]
  /** They get the room that the filter does not need, and at least a quarter of its room. */
  causes?: readonly string[]
}

export interface UnsyncedReport {
  /** The number of instances for which the list had no room. */
  omitted: number
  /** By the list or by the filter. */
  refutes(statement: string): boolean
  /** By the list alone. */
  lists(statement: string): boolean
}

const DIGITS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'
const DIGIT_BITS = 6
const HASH_DIGITS = 5
/** About one false positive in 30,000. A filter gets less if the room ends. */
const BITS_PER_STATEMENT = 24
const BITS_PER_STATEMENT_MIN = 2
const PROBES_MAX = 9
/** One digit is left for `withPrecedence`. */
const OMITTED_MAX = 9_999
/** The fields are the version, the number of omitted instances, the list, the filter's probes and the filter. */
const FORMAT = /^1:(\d{1,5}):((?:[\w-]{5}){0,102}):(\d):([\w-]{0,512})$/
const FRAME_LENGTH = '1:99999::9:'.length

/** @param room the length that the text may have, though it always has the few characters of its frame */
export function encodeUnsyncedReport(content: Statements, room: number): string {
  const { held = [], denied, deniedIfListed = [], causes = [] } = content
  const taken = new Set(denied.length + deniedIfListed.length === 0 ? [] : held.map(shortHash))
  let list = ''
  let omitted = 0
  for (const group of denied) {
    const hashes = group.map(shortHash)
    const fits = FRAME_LENGTH + list.length + hashes.length * HASH_DIGITS <= room
    // A hash that a true statement shares would withdraw a neighbour.
    if (fits && !hashes.some((hash) => taken.has(hash))) list += hashes.join('')
    else omitted += 1
  }
  const rest = () => Math.max(0, room - FRAME_LENGTH - list.length)
  const append = (optional: readonly string[], length: number) => {
    for (const hash of optional.slice(0, length / HASH_DIGITS).map(shortHash)) if (!taken.has(hash)) list += hash
  }
  append(deniedIfListed, rest() / 2)
  const filterRoom = () => (content.held === undefined ? 0 : rest())
  append(causes, Math.max(rest() / 4, rest() - filterLength(held.length, filterRoom())))
  return `1:${Math.min(omitted, OMITTED_MAX)}:${list}:${encodeFilter(held, filterRoom())}`
}

/** @returns undefined for `STARTING`, and for any text that is malformed or of a later version */
export function decodeUnsyncedReport(text: string | undefined): UnsyncedReport | undefined {
  const fields = text === undefined ? null : FORMAT.exec(text)
  if (fields === null) return undefined
  const [, omitted, list = '', probes, filter = ''] = fields
  const listed = new Set(list.match(/.{5}/g))
  const isSet = (bit: number) => (DIGITS.indexOf(filter[Math.floor(bit / DIGIT_BITS)]!) >> (bit % DIGIT_BITS)) & 1
  return {
    omitted: Number(omitted),
    lists: (statement) => listed.has(shortHash(statement)),
    refutes: (statement) =>
      listed.has(shortHash(statement)) ||
      (filter !== '' && !bitsOf(statement, Number(probes), filter.length).every(isSet)),
  }
}

/** Whether a member's tags say that it cannot sync. */
export function cannotSync(tags: Readonly<Record<string, string>>): boolean {
  return FORMAT.test(tags[UNSYNCED_TAG] ?? '')
}

/** Marks a report that has gone ahead of others. The mark is a leading zero, which takes no room and changes no meaning. */
export const withPrecedence = (text: string): string => text.replace(':', ':0')
export const hasPrecedence = (text: string): boolean => /^1:0\d/.test(text)

/** The digits of a filter of this many statements; 0 if the room is too small for one. */
export function filterLength(statementCount: number, room: number): number {
  const count = Math.max(1, statementCount)
  const length = Math.min(room, Math.ceil((count * BITS_PER_STATEMENT) / DIGIT_BITS))
  return length * DIGIT_BITS < count * BITS_PER_STATEMENT_MIN ? 0 : length
}

function encodeFilter(held: readonly string[], room: number): string {
  const length = filterLength(held.length, room)
  if (length === 0) return '0:'
  const bitsPerStatement = (length * DIGIT_BITS) / Math.max(1, held.length)
  const probes = Math.min(PROBES_MAX, Math.round(bitsPerStatement * Math.LN2))
  const digits = new Uint8Array(length)
  for (const statement of held) {
    for (const bit of bitsOf(statement, probes, length))
      digits[Math.floor(bit / DIGIT_BITS)]! |= 1 << (bit % DIGIT_BITS)
  }
  return `${probes}:${Array.from(digits, (digit) => DIGITS[digit]).join('')}`
}

function bitsOf(statement: string, probes: number, digits: number): number[] {
  const hash = hashOf(statement, 1)
  return Array.from({ length: probes }, (_, i) => mix(hash + Math.imul(i, 0x9e3779b9)) % (digits * DIGIT_BITS))
}

export function shortHash(statement: string): string {
  const hash = hashOf(statement, 0)
  let text = ''
  for (let i = 0; i < HASH_DIGITS; i++) text += DIGITS[(hash >>> (i * DIGIT_BITS)) % DIGITS.length]
  return text
}

/** FNV-1a over the UTF-16 code units. It is part of the tag's format. */
function hashOf(text: string, seed: number): number {
  let hash = 0x811c9dc5 ^ mix(seed)
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return mix(hash)
}

/** The finalizer of MurmurHash3. */
function mix(value: number): number {
  let hash = Math.imul(value ^ (value >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}
