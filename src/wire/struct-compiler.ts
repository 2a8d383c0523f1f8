/**
 * Generates the code of a frequently used MessagePack struct (schema.ts), with one statement per field. In a loop over
 * the fields, each property access and each call of a codec is megamorphic. The source contains only field names, never
 * data.
 */
import type { EmptyField } from './empty-fields.ts'
import type { Reader, Writer } from './msgpack/msgpack.ts'

export type Row = Record<string, unknown>

export interface Slot {
  name: string
  /** The encoded field name, including its header. */
  key: Uint8Array
  codec: { write(w: Writer, value: unknown): void; read(r: Reader): unknown; keepsZero?: boolean }
  empty: EmptyField | undefined
}

export interface StructCode {
  /** Writes the map's header and the declared fields. @param extraCount the number of pairs that the caller adds */
  writeFields(w: Writer, from: Row, extraCount: number): void
  /** Reads the pairs of a map whose header has been read. */
  readFields(r: Reader, pairs: number): Row
}

/** Reads `pairs - done` pairs in any order, given that `out` has the first `done` fields. */
export type ReadRest = (r: Reader, pairs: number, out: Row, done: number) => Row

/** Whether a sparse field keeps the value that was read for it. */
export type IsKept = (codec: Slot['codec'], value: unknown) => boolean

/** @returns undefined in a program that runs with --disallow-code-generation-from-strings */
export function compileStruct(
  slots: Slot[],
  sparseSlots: Slot[],
  readRest: ReadRest,
  isKept: IsKept,
): StructCode | undefined {
  const all = [...slots, ...sparseSlots]
  const source = `
    ${all.map(constantsSource).join('\n')}
    return { writeFields(w, from, pairs) { ${writerSource(all, slots.length)} }, readFields(r, pairs) { ${readerSource(slots, sparseSlots)} } }`
  const resume = (r: Reader, pairs: number, values: unknown[], done: number) => {
    const out: Row = {}
    for (let i = 0; i < done; i++) out[slots[i]!.name] = values[i]
    return readRest(r, pairs, out, done)
  }
  try {
    return new Function('all', 'readRest', 'resume', 'isKept', source)(all, readRest, resume, isKept)
  } catch (error) {
    if (error instanceof EvalError) return undefined
    throw error
  }
}

function constantsSource({ empty }: Slot, i: number): string {
  const constants = `const { key: key${i}, codec: codec${i} } = all[${i}], zero${i} = all[${i}].empty?.value`
  return empty === undefined ? constants : `${constants}, emptyPair${i} = Uint8Array.of(...key${i}, ${empty.byte})`
}

/** @param count the slots after so many are sparse */
function writerSource(all: Slot[], count: number): string {
  const value = (i: number) => `from[${JSON.stringify(all[i]!.name)}]`
  const ifSet = (i: number, statement: string) =>
    i < count ? statement : `if (${value(i)} !== undefined) { ${statement} }`
  const writePair = ({ empty }: Slot, i: number) => {
    const withCodec = `w.append(key${i}); codec${i}.write(w, value)`
    const isEmpty = `value === undefined || value === zero${i}`
    return `value = ${value(i)}; ${empty ? `if (${isEmpty}) w.append(emptyPair${i}); else { ${withCodec} }` : withCodec}`
  }
  return `
    let value
    pairs += ${count}
    ${all.map((_, i) => (i < count ? '' : ifSet(i, 'pairs++'))).join('\n')}
    w.mapHeader(pairs)
    ${all.map((slot, i) => ifSet(i, writePair(slot, i))).join('\n')}`
}

/** Handles the fields for as long as they come in their sorted order, as peers write them, and then sparse ones. */
function readerSource(slots: Slot[], sparseSlots: Slot[]): string {
  const readSparse = ({ name }: Slot, i: number) => `
    if (pairs > done && r.key(key${i})) {
      const value = codec${i}.read(r)
      if (isKept(codec${i}, value)) out[${JSON.stringify(name)}] = value
      pairs--
    }`
  const readPair = ({ empty }: Slot, i: number) => `
    match = r.field(key${i}, ${empty?.byte})
    if (match === 'other') break inOrder
    value${i} = match === 'empty' ? zero${i} : codec${i}.read(r)
    done++`
  const values = slots.map((_, i) => `value${i}`)
  return `
    let ${['done = 0', 'match', ...values].join(', ')}
    inOrder: if (pairs >= ${slots.length}) {
      ${slots.map(readPair).join('\n')}
      const out = { ${slots.map(({ name }, i) => `${JSON.stringify(name)}: value${i}`).join(', ')} }
      ${sparseSlots.map((slot, i) => readSparse(slot, slots.length + i)).join('')}
      return pairs === done ? out : readRest(r, pairs, out, done)
    }
    return resume(r, pairs, [${values.join(', ')}], done)`
}
