/**
 * Reads the `Config` of auth methods, which people write by hand: names in any case of letters, numbers as text, one thing
 * where a list is expected. Rules and words are those of mitchellh/mapstructure 1.5.0 with `WeaklyTypedInput`.
 */
import { parseGoBool } from '../../base/go-flags.ts'
import { quoteGo } from '../../base/go-quote.ts'
import { textFromBytes } from '../../base/text.ts'

export type Kind = 'text' | 'texts' | 'map' | 'flag' | 'nanos'

interface Values {
  text: string
  texts: string[]
  map: Record<string, string>
  flag: boolean
  nanos: number
}

const BLANK: { [K in Kind]: () => Values[K] } = {
  text: () => '',
  texts: () => [],
  map: () => ({}),
  flag: () => false,
  nanos: () => 0,
}

export type Read<Shape extends Record<string, Kind>> = { [Name in keyof Shape]: Values[Shape[Name]] }

/** @returns all values, blank where nothing is given; or what is wrong, in one text */
export function readConfig<const Shape extends Record<string, Kind>>(
  shape: Shape,
  config: Record<string, unknown> | null,
): Read<Shape> | string {
  const left = new Map(Object.entries(config ?? {}))
  const faults: string[] = []
  const values = Object.entries(shape).map(([name, kind]) => {
    const given = left.has(name) ? name : [...left.keys()].find((key) => key.toLowerCase() === name.toLowerCase())
    const value = given === undefined ? undefined : left.get(given)
    if (given !== undefined) left.delete(given)
    return [name, value === undefined || value === null ? BLANK[kind]() : READERS[kind](plain(value), name, faults)]
  })
  if (left.size > 0) faults.push(`'' has invalid keys: ${[...left.keys()].sort().join(', ')}`)
  if (faults.length === 0) return Object.fromEntries(values) as Read<Shape>
  const lines = faults.sort().map((fault) => `* ${fault}`)
  return `error decoding config: ${faults.length} error(s) decoding:\n\n${lines.join('\n')}`
}

type Reader<T> = (value: unknown, name: string, faults: string[]) => T

const text: Reader<string> = (value, name, faults) => {
  switch (typeof value) {
    case 'string':
      return value
    case 'boolean':
      return value ? '1' : '0'
    case 'number':
    case 'bigint':
      return String(value)
    default:
      faults.push(unconvertible(name, 'string', value))
      return ''
  }
}

const READERS: { [K in Kind]: Reader<Values[K]> } = {
  text,

  texts(value, name, faults) {
    const items = Array.isArray(value) ? value : isMap(value) && Object.keys(value).length === 0 ? [] : [value]
    return items.map((item, i) => (item === null ? '' : text(plain(item), `${name}[${i}]`, faults)))
  },

  map(value, name, faults) {
    if (Array.isArray(value)) {
      const merged = {}
      for (const [i, item] of value.entries()) Object.assign(merged, READERS.map(plain(item), `${name}[${i}]`, faults))
      return merged
    }
    if (isMap(value)) {
      return Object.fromEntries(
        Object.entries(value).map(([key, item]) => [
          key,
          item === null ? '' : text(plain(item), `${name}[${key}]`, faults),
        ]),
      )
    }
    faults.push(`'${name}' expected a map, got '${KINDS[typeof value] ?? 'invalid'}'`)
    return {}
  },

  flag(value, name, faults) {
    if (typeof value === 'boolean') return value
    if (typeof value === 'number' || typeof value === 'bigint') return Number(value) !== 0
    if (typeof value !== 'string') faults.push(unconvertible(name, 'bool', value))
    else if (value !== '') {
      const parsed = parseGoBool(value)
      if (parsed !== undefined) return parsed
      faults.push(`cannot parse '${name}' as bool: strconv.ParseBool: parsing ${quoteGo(value)}: invalid syntax`)
    }
    return false
  },

  nanos(value, name, faults) {
    if (typeof value === 'number' || typeof value === 'bigint') return Math.trunc(Number(value))
    if (typeof value === 'boolean') return value ? 1 : 0
    if (typeof value !== 'string') faults.push(unconvertible(name, 'time.Duration', value))
    else if (value !== '') {
      if (/^[+-]?\d+$/.test(value)) return Number(value)
      faults.push(`cannot parse '${name}' as int: strconv.ParseInt: parsing ${quoteGo(value)}: invalid syntax`)
    }
    return 0
  },
}

/** Text may come out of the log as bytes. */
function plain(value: unknown): unknown {
  return value instanceof Uint8Array ? textFromBytes(value) : value
}

function isMap(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

const KINDS: Record<string, string> = { string: 'string', number: 'float64', bigint: 'int64', boolean: 'bool' }

/** Go's name of what any JSON becomes. */
export function goType(value: unknown): string {
  if (Array.isArray(value)) return '[]interface {}'
  return isMap(value) ? 'map[string]interface {}' : (KINDS[typeof value] ?? '<nil>')
}

/** As Go's `%v` writes it. */
export function goText(value: unknown): string {
  const known = plain(value)
  if (known === null || known === undefined) return '<nil>'
  if (Array.isArray(known)) return `[${known.map(goText).join(' ')}]`
  if (!isMap(known)) return String(known)
  const keys = Object.keys(known).sort()
  return `map[${keys.map((key) => `${key}:${goText(known[key])}`).join(' ')}]`
}

function unconvertible(name: string, wanted: string, value: unknown): string {
  return `'${name}' expected type '${wanted}', got unconvertible type '${goType(value)}', value: '${goText(value)}'`
}
