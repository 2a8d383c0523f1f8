/**
 * The file of one segment of the history (docs/internals/history.md): a line with the version and the CRC-32 of the
 * rest, a line with the header as JSON, and a line for each event. That starts with a tag for each of the event's node
 * and service names, so a query finds its events by a search for bytes and parses no others.
 */
import { Buffer } from 'node:buffer'
import { SliceCounter, type Slices } from '../base/slices.ts'
import { fold } from '../base/text/text.ts'
import { EVENT_TYPES, NO_EVENT, type StoredEvent } from '../model/catalog/history.ts'
import { crc32 } from './zlib.ts'

const MAGIC = 'proconsul-history 1 '
const FIRST_LINE_BYTES = MAGIC.length + 9
const [NEWLINE, TAB] = [10, 9]
const FIELDS = Object.keys(NO_EVENT) as (keyof StoredEvent)[]
const TYPE_AT = FIELDS.indexOf('Type')
const DEFAULTS = Object.values(NO_EVENT)
/** With these, one in 400 segments that lack a name is read in vain. */
const [FILTER_BYTES_PER_NAME, FILTER_PROBES] = [2, 4]
const LINE_UNITS = 2

/** A hash of a name, without its case. Equal tags may belong to different names. */
export type NameTag = number

export function nameTag(kind: 'node' | 'service', name: string): NameTag {
  const folded = fold(name)
  let hash = kind === 'node' ? 0x811c9dc5 : 0x050c5d1f
  for (let at = 0; at < folded.length; at++) hash = Math.imul(hash ^ folded.charCodeAt(at), 0x01000193)
  // The last characters of FNV-1a hardly reach the high bits.
  return Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d) >>> 2
}

const bitOf = (names: Uint8Array, tag: NameTag, probe: number) =>
  (tag + probe * ((tag >>> 13) | 1)) % (8 * names.length)

/** @param names the Bloom filter of a segment */
export function mayContain(names: Uint8Array, tag: NameTag): boolean {
  for (let probe = 0; probe < FILTER_PROBES; probe++) {
    const bit = bitOf(names, tag, probe)
    if ((names[bit >>> 3]! & (1 << (bit & 7))) === 0) return false
  }
  return true
}

function bloomFilter(tags: ReadonlySet<NameTag>): Uint8Array {
  const names = new Uint8Array(FILTER_BYTES_PER_NAME * tags.size + 7)
  for (const tag of tags) {
    for (let probe = 0; probe < FILTER_PROBES; probe++) {
      const bit = bitOf(names, tag, probe)
      names[bit >>> 3]! |= 1 << (bit & 7)
    }
  }
  return names
}

export function* encodeSegment(
  header: object,
  events: readonly StoredEvent[],
): Slices<{ bytes: Uint8Array; names: Uint8Array }> {
  const tags = new Set<NameTag>()
  const tagged = (kind: 'node' | 'service', name: string) => {
    const tag = nameTag(kind, name)
    tags.add(tag)
    return `#${tag}`
  }
  const slice = new SliceCounter()
  let lines = ''
  for (const event of events) {
    lines += tagged('node', event.Node)
    if (event.ServiceName !== '') lines += tagged('service', event.ServiceName)
    for (const name of event.Services) lines += tagged('service', name)
    lines += `\t${JSON.stringify(valuesOf(event))}\n`
    if (slice.full(LINE_UNITS + event.Services.length + event.Instances.length + event.Tags.length)) yield
  }
  const names = bloomFilter(tags)
  const headerLine = JSON.stringify({ ...header, names: Buffer.from(names).toString('base64') })
  const bytes = Buffer.from(`${MAGIC}00000000\n${headerLine}\n${lines}`)
  bytes.write(checksumOf(bytes), MAGIC.length)
  return { bytes, names }
}

/** The fields in order, without the empty ones at the end. */
function valuesOf(event: StoredEvent): unknown[] {
  const values = Object.values(event)
  let count = values.length
  while (count > TYPE_AT + 1 && values[count - 1] === DEFAULTS[count - 1]) count--
  values[TYPE_AT] = EVENT_TYPES.indexOf(event.Type)
  values.length = count
  return values
}

const checksumOf = (bytes: Uint8Array) => crc32(bytes.subarray(FIRST_LINE_BYTES)).toString(16).padStart(8, '0')
const bufferOf = ({ buffer, byteOffset, length }: Uint8Array) => Buffer.from(buffer, byteOffset, length)

/** Whether the file is whole and of this version. The functions below take only such a file. */
export function isIntact(bytes: Uint8Array): boolean {
  return bufferOf(bytes).toString('latin1', 0, FIRST_LINE_BYTES) === `${MAGIC}${checksumOf(bytes)}\n`
}

export function decodeHeader<Header>(bytes: Uint8Array): Header & { names: Uint8Array } {
  const file = bufferOf(bytes)
  const header = JSON.parse(file.toString('utf8', FIRST_LINE_BYTES, file.indexOf(NEWLINE, FIRST_LINE_BYTES)))
  return { ...header, names: new Uint8Array(Buffer.from(header.names, 'base64')) }
}

/** @param tag if given, events without this tag may be left out */
export function* decodeEvents(bytes: Uint8Array, tag?: NameTag): Slices<StoredEvent[]> {
  const file = bufferOf(bytes)
  const wanted = Buffer.from(`#${tag ?? ''}`)
  const events: StoredEvent[] = []
  const slice = new SliceCounter()
  for (let at = file.indexOf(wanted, file.indexOf(NEWLINE, FIRST_LINE_BYTES)); at >= 0;) {
    const [start, end] = [file.lastIndexOf(NEWLINE, at), file.indexOf(NEWLINE, at)]
    const values: unknown[] = JSON.parse(file.toString('utf8', file.indexOf(TAB, start) + 1, end))
    values[TYPE_AT] = EVENT_TYPES[values[TYPE_AT] as number]
    const event: Record<string, unknown> = { ...NO_EVENT }
    for (let field = 0; field < Math.min(values.length, FIELDS.length); field++) event[FIELDS[field]!] = values[field]
    if (event.Type !== undefined) events.push(event as unknown as StoredEvent)
    at = file.indexOf(wanted, end)
    if (slice.full(2 * LINE_UNITS)) yield
  }
  return events
}
