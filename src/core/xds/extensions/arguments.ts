/**
 * Reads the untyped `Arguments` of an extension. As in Consul, keys match in any case, and unknown ones are ignored.
 */
import { parseGoDuration } from '../../../base/go/duration.ts'
import { textFromBytes } from '../../../base/text/text.ts'
import type { Nanos } from '../../../base/text/units.ts'
import { UINT32_MAX } from '../common/values.ts'
import { check } from './extension.ts'

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Uint8Array)
}

/** HCL turns a block into a list of one object, and msgpack may turn a string into bytes. */
export function unwrapped(value: unknown): unknown {
  if (value instanceof Uint8Array) return textFromBytes(value)
  return Array.isArray(value) && value.length === 1 && isObject(value[0]) ? value[0] : value
}

/**
 * An object of arguments. Its methods return the zero value for a missing key, and throw ExtensionError for a wrong
 * type.
 */
export class Arguments {
  readonly #fields: Record<string, unknown>
  readonly #prefix: string

  constructor(value: unknown, path = '') {
    const fields = unwrapped(value) ?? {}
    check(isObject(fields), `${path || 'Arguments'} must be an object`)
    this.#fields = fields
    this.#prefix = path === '' ? '' : `${path}.`
  }

  /** The full name of a key, for messages. */
  path(key: string): string {
    return this.#prefix + key
  }

  keys(): string[] {
    return Object.keys(this.#fields).sort()
  }

  value(key: string): unknown {
    const name = Object.hasOwn(this.#fields, key)
      ? key
      : this.keys().find((each) => each.toLowerCase() === key.toLowerCase())
    return name === undefined ? undefined : (this.#fields[name] ?? undefined)
  }

  has(key: string): boolean {
    return this.value(key) !== undefined
  }

  string(key: string): string {
    const value = unwrapped(this.value(key)) ?? ''
    check(typeof value === 'string', `${this.path(key)} must be a string`)
    return value
  }

  /** @param fallback the value of a missing key; without it the key is required */
  choice<const T extends string>(key: string, choices: readonly T[], fallback?: T): T {
    const value = this.string(key) || fallback || ''
    const found = choices.find((choice) => choice === value)
    check(found !== undefined, `unexpected ${this.path(key)} "${value}"; supported values: ${choices.join(', ')}`)
    return found
  }

  boolean(key: string): boolean {
    const value = this.value(key) ?? false
    check(typeof value === 'boolean', `${this.path(key)} must be a boolean`)
    return value
  }

  count(key: string): number {
    const value = this.value(key) ?? 0
    const valid = typeof value === 'number' && Number.isInteger(value) && value >= 0 && value <= UINT32_MAX
    check(valid, `${this.path(key)} must be an integer from 0 to ${UINT32_MAX}`)
    return value
  }

  duration(key: string): Nanos | undefined {
    const text = this.string(key)
    if (text === '') return undefined
    const nanos = parseGoDuration(text)
    check(nanos !== undefined && nanos >= 0, `failed to parse ${this.path(key)} "${text}" as a duration`)
    return nanos
  }

  object(key: string): Arguments {
    return new Arguments(this.value(key), this.path(key))
  }

  objects(key: string): Arguments[] {
    const value = this.value(key) ?? []
    return (Array.isArray(value) ? value : [value]).map((each, i) => new Arguments(each, `${this.path(key)}[${i}]`))
  }

  strings(key: string): string[] {
    const value = this.value(key) ?? []
    const items = Array.isArray(value) ? value.map(unwrapped) : undefined
    check(items?.every((item) => typeof item === 'string') === true, `${this.path(key)} must be a list of strings`)
    return items as string[]
  }
}
