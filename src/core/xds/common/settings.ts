/**
 * Reads the untyped `Config` maps of proxies and upstreams. As in Consul, they are weakly typed: keys match in any
 * case, numbers may be strings, and a block may be a list of one map, as HCL produces it. An invalid value is reported
 * and ignored; the other keys still apply.
 */

import { mergeAll } from '../../../base/data/lists.ts'
import { parseGoDuration } from '../../../base/go/duration.ts'
import { parseGoBool } from '../../../base/go/flags.ts'
import type { Nanos } from '../../../base/text/units.ts'
import { settingName } from '../../../model/config-entries/central-config.ts'
import { UINT32_MAX } from './values.ts'

export type Warn = (message: string) => void

const isMap = (value: unknown): value is object => typeof value === 'object' && value !== null && !Array.isArray(value)
const unwrap = (value: unknown): unknown => (Array.isArray(value) && value.length === 1 ? value[0] : value)

export class Settings {
  readonly #entries: [string, unknown][]
  readonly #values: Map<string, unknown>
  readonly #path: string
  readonly #warn: Warn

  /** @param path names the map in warnings */
  constructor(map: object | null | undefined, path: string, warn: Warn) {
    this.#entries = Object.entries(map ?? {})
    // Consul's agents register unset central settings as null, beside the proxy's own in another spelling.
    this.#values = new Map(
      this.#entries.filter(([, value]) => value !== null).map(([key, value]) => [settingName(key), value]),
    )
    this.#path = path
    this.#warn = warn
  }

  string(key: string): string | undefined {
    return this.#read(key, 'a string', (value) => (typeof value === 'object' ? undefined : String(value)))
  }

  /** A non-negative integer. Fractions are truncated. */
  integer(key: string, max = UINT32_MAX): number | undefined {
    return this.#read(key, `an integer from 0 to ${max}`, (value) => integerOf(value, max))
  }

  boolean(key: string): boolean | undefined {
    return this.#read(key, 'a boolean', (value) => {
      if (typeof value !== 'string') return typeof value === 'object' ? undefined : Boolean(value)
      return value !== '' && parseGoBool(value.toLowerCase())
    })
  }

  /** A duration such as `10s`, or a number of nanoseconds. */
  duration(key: string): Nanos | undefined {
    return this.#read(key, 'a duration', (value) =>
      integerOf(typeof value === 'string' ? parseGoDuration(value) : value, 2 ** 63),
    )
  }

  block(key: string): Settings | undefined {
    return this.#read(key, 'a map', (value) => {
      const maps = Array.isArray(value) ? value : [value]
      return maps.every(isMap) ? new Settings(mergeAll(maps), `${this.#path}.${key}`, this.#warn) : undefined
    })
  }

  /** The values of this map as blocks, by their keys as written. */
  blocks(): [string, Settings][] {
    return this.#entries.flatMap(([key, value]): [string, Settings][] => {
      const block = new Settings({ [key]: value }, this.#path, this.#warn).block(key)
      return block === undefined ? [] : [[key, block]]
    })
  }

  #read<T>(key: string, expected: string, convert: (value: unknown) => T | undefined): T | undefined {
    const value = unwrap(this.#values.get(settingName(key)))
    if (value === undefined || value === null) return undefined
    const converted = convert(value)
    if (converted === undefined) this.#warn(`ignoring ${this.#path}.${key}: it must be ${expected}`)
    return converted
  }
}

function integerOf(value: unknown, max: number): number | undefined {
  const number = typeof value === 'object' ? Number.NaN : Math.trunc(Number(value))
  return number >= 0 && number <= max ? number : undefined
}
