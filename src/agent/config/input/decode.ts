/**
 * Decodes a configuration source (an HCL or JSON file, or an embedder's object) into settings of the declared shape,
 * and merges settings. Like Consul's decoder (mapstructure, lib/decode/decode.go), it matches keys case-insensitively,
 * unwraps single-element lists and treats null as unset; existing files rely on that.
 */

import { isMap } from '../../../base/data/is-map.ts'
import { quoteGo } from '../../../base/go/flags.ts'
import { multiErrorText } from '../../../base/go/multi-error.ts'
import { HclBlocks, positionOf } from '../../../base/hcl/hcl.ts'
import { NESTING_MAX } from '../../../base/limits/table.ts'
import { nestsDeeperThan } from '../../../model/request-limits.ts'
import { ConfigError } from '../error.ts'
import { CONFIG_SHAPE } from '../keys.ts'
import type { Setting, Settings } from './settings.ts'
import type { Leaf, Shape, StructShape } from './shapes.ts'
import { unknownKeyText } from './unknown-keys.ts'

/** Keys that Consul removed long ago; they are ignored with a warning, as in Consul. */
const DEPRECATED_KEYS = new Set(['acl_enforce_version_8'])

export interface Decoded {
  settings: Settings
  /** The dotted keys that the source sets; a list or map counts as one key. */
  setKeys: string[]
  warnings: string[]
}

/**
 * @param source the name for error messages, usually a path
 * @param raw parsed JSON, or HCL with integers as bigints
 * @throws ConfigError that lists all unknown keys or wrong types
 */
export function decodeSettings(source: string, raw: unknown, shape: StructShape = CONFIG_SHAPE): Decoded {
  const state: DecodeState = { typeErrors: [], unknown: [], given: [], warnings: [] }
  if (raw === null) return { settings: {}, setKeys: [], warnings: [] }
  if (!isMap(raw)) {
    throw new ConfigError(
      `failed to parse ${source}: json: cannot unmarshal ${jsonName(raw)} into Go value of type map[string]interface {}`,
    )
  }
  const settings = decodeStruct(state, raw, shape, '', false)
  if (state.typeErrors.length > 0) {
    const points = state.typeErrors.sort().map((problem) => `* ${problem}`)
    throw new ConfigError(`failed to parse ${source}: ${points.length} error(s) decoding:\n\n${points.join('\n')}`)
  }
  if (state.unknown.length > 0) {
    throw new ConfigError(
      `failed to parse ${source}: ${multiErrorText(state.unknown.map((key) => unknownKeyText(key, shape)))}`,
    )
  }
  gatherSingle(settings, 'check', 'checks')
  gatherSingle(settings, 'service', 'services')
  return { settings, setKeys: state.given, warnings: state.warnings }
}

/**
 * Merges with `second` taking precedence: lists are concatenated, maps overlaid, and structs merged key by key.
 * Modifies neither argument.
 */
export function mergeSettings(first: Settings, second: Settings, shape: StructShape = CONFIG_SHAPE): Settings {
  const out = { ...first }
  for (const [key, value] of Object.entries(second)) {
    const old = out[key]
    const of = shape.fields.get(key)
    if (old === undefined || of === undefined || typeof of === 'string') out[key] = value
    else if (of.kind === 'list') out[key] = [...(old as Setting[]), ...(value as Setting[])]
    else if (of.kind === 'map') out[key] = { ...(old as Settings), ...(value as Settings) }
    else out[key] = of.merge === 'replace' ? value : mergeSettings(old as Settings, value as Settings, of)
  }
  return out
}

const OWN_BLOCK = 'proconsul'

interface DecodeState {
  typeErrors: string[]
  unknown: string[]
  given: string[]
  warnings: string[]
}

function decode(state: DecodeState, raw: unknown, shape: Shape, path: string, inside: boolean): Setting | undefined {
  if (raw === null || raw === undefined) return undefined
  const isList = typeof shape === 'object' && shape.kind === 'list'
  if (!isList && Array.isArray(raw) && raw.length === 1) return decode(state, raw[0], shape, path, inside)
  if (!inside && (typeof shape === 'string' || shape.kind !== 'struct')) state.given.push(path)
  if (typeof shape === 'string') {
    if (shape !== 'object') return decodeLeaf(state, raw, shape, path)
    if (!isMap(raw)) state.typeErrors.push(`'${path}' expected a map, got '${goKind(raw)}'`)
    else if (!nestsDeeperThan(raw, NESTING_MAX)) return plainObject(raw)
    else state.typeErrors.push(`'${path}' is nested more than ${NESTING_MAX} levels deep`)
    return undefined
  }
  if (shape.kind === 'list') {
    if (!Array.isArray(raw)) {
      state.typeErrors.push(`'${path}': source data must be an array or slice, got ${goKind(raw)}`)
      return undefined
    }
    const items = Array.from(
      raw,
      (item: unknown, i) => decode(state, item, shape.of, `${path}[${i}]`, true) ?? zeroOf(shape.of),
    )
    return items
  }
  // Consul rejects a repeated block. Ours holds unrelated features, so its parts merge as if each had its own file.
  if (path === OWN_BLOCK && shape.kind === 'struct' && Array.isArray(raw) && raw.length > 0 && raw.every(isMap)) {
    const parts = raw.map((part) => decodeStruct(state, part, shape, path, inside))
    return parts.reduce((merged, part) => mergeSettings(merged, part, shape))
  }
  // So do its labelled blocks, such as `notify "a" {} notify "b" {}`.
  if (path.startsWith(`${OWN_BLOCK}.`) && shape.kind === 'map' && Array.isArray(raw) && raw.every(isMap)) {
    return Object.fromEntries(
      raw.flatMap((part) => Object.entries(decode(state, part, shape, path, inside) as Settings)),
    )
  }
  if (!isMap(raw)) {
    state.typeErrors.push(`'${path}' expected a map, got '${goKind(raw)}'${secondBlock(raw, path)}`)
    return undefined
  }
  if (shape.kind === 'struct') return decodeStruct(state, raw, shape, path, inside)
  // fromEntries creates own properties, even for `__proto__`.
  return Object.fromEntries(
    Object.entries(raw).map(([key, item]) => [
      key,
      decode(state, item, shape.of, `${path}[${key}]`, true) ?? zeroOf(shape.of),
    ]),
  )
}

/** A hint for a repeated block that may appear only once: its position, and the list syntax to use instead. */
function secondBlock(raw: unknown, path: string): string {
  const second = raw instanceof HclBlocks ? raw[1] : undefined
  const position = second === undefined ? undefined : positionOf(second)
  if (position === undefined) return ''
  const list = path === 'service' || path === 'check' ? `; for several, use a list: ${path}s = [{ … }, { … }]` : ''
  return ` (repeated at ${position.line}:${position.column}${list})`
}

function decodeStruct(
  state: DecodeState,
  raw: Record<string, unknown>,
  shape: StructShape,
  path: string,
  inside: boolean,
): Settings {
  const out: Settings = {}
  for (const [key, item] of Object.entries(raw)) {
    const lower = key.toLowerCase()
    const name = shape.aliases[lower] ?? lower
    const at = path === '' ? name : `${path}.${name}`
    const of = shape.fields.get(name)
    if (of === undefined) {
      if (DEPRECATED_KEYS.has(at)) state.warnings.push(`config key ${quoteGo(at)} is deprecated and should be removed`)
      else state.unknown.push(path === '' ? key : `${path}.${key}`)
      continue
    }
    // The canonical spelling takes precedence over an alias.
    if (name !== key && Object.hasOwn(raw, name)) continue
    const value = decode(state, item, of, at, inside)
    if (value !== undefined) out[name] = value
  }
  return out
}

function decodeLeaf(state: DecodeState, raw: unknown, leaf: Leaf, path: string): Setting | undefined {
  if (leaf === 'string' && typeof raw === 'string') return raw
  if (leaf === 'bool' && typeof raw === 'boolean') return raw
  if (typeof raw === 'number' || typeof raw === 'bigint') {
    const value = Number(raw)
    if (leaf === 'float') return value
    if (leaf === 'int' || (leaf.startsWith('uint') && value >= 0)) return Math.trunc(value)
    if (leaf.startsWith('uint')) {
      state.typeErrors.push(`cannot parse '${path}', ${typeof raw === 'bigint' ? raw : raw.toFixed(6)} overflows uint`)
      return undefined
    }
  }
  const type = leaf === 'float' ? 'float64' : leaf
  state.typeErrors.push(`'${path}' expected type '${type}', got unconvertible type '${goType(raw)}'`)
  return undefined
}

/** The zero value that Go puts into a list or map for null. */
function zeroOf(shape: Shape): Setting {
  if (typeof shape !== 'string') return shape.kind === 'list' ? [] : {}
  return shape === 'string' ? '' : shape === 'bool' ? false : shape === 'object' ? {} : 0
}

function gatherSingle(settings: Settings, single: string, list: string): void {
  const one = settings[single]
  if (one === undefined) return
  const many = settings[list]
  settings[list] = [...(Array.isArray(many) ? many : []), one]
  delete settings[single]
}

/**
 * Converts a free-form object. As in Consul, a list of one element directly in it counts as a block, and is unwrapped
 * with all such lists inside. In JSON, a nested object is no block, so its lists stay.
 */
function plainObject(raw: Record<string, unknown>, unwraps = true, isInBlock = false): Settings {
  return Object.fromEntries(
    Object.entries(raw).map(([key, item]) => {
      const isBlock = unwraps && Array.isArray(item) && item.length === 1
      return [key, isBlock ? plainValue(item[0], true) : plainValue(item, isInBlock || item instanceof HclBlocks)]
    }),
  )
}

function plainValue(raw: unknown, isInBlock: boolean): Setting {
  if (typeof raw === 'bigint') return Number(raw)
  if (Array.isArray(raw)) return Array.from(raw, (item) => plainValue(item, isInBlock))
  return isMap(raw) ? plainObject(raw, isInBlock, isInBlock) : (raw as Setting)
}

function goType(raw: unknown): string {
  if (raw instanceof HclBlocks) return '[]map[string]interface {}'
  if (Array.isArray(raw)) return '[]interface {}'
  if (typeof raw === 'object') return 'map[string]interface {}'
  return goKind(raw)
}

function goKind(raw: unknown): string {
  if (Array.isArray(raw)) return 'slice'
  if (typeof raw === 'object') return 'map'
  const kinds = { string: 'string', number: 'float64', bigint: 'int', boolean: 'bool' }
  return kinds[typeof raw as keyof typeof kinds]
}

function jsonName(raw: unknown): string {
  if (Array.isArray(raw)) return 'array'
  return { string: 'string', number: 'number', boolean: 'bool' }[typeof raw as 'string' | 'number' | 'boolean']
}
