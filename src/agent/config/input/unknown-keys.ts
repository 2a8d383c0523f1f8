/**
 * Builds the error for a key that Consul 1.16 does not have: names the later version that added it, or suggests a
 * similar key.
 */
import { nearestName } from '../../../base/text/nearest.ts'
import type { Shape, StructShape } from './shapes.ts'

/** Keys added in later Consul versions. Service keys are matched by suffix, because services can be nested. */
const LATER: readonly (readonly [key: RegExp, version: string])[] = [[/\.upstreams\[\d+\]\.destination_port$/, '2.0']]

/** Keys that no longer exist, and what to do. */
const REMOVED: readonly (readonly [key: RegExp, remedy: string])[] = [
  [/(^|\.)(check|checks\[\d+\])\.script$/, 'use args, a list of the program and its arguments'],
  [/^proconsul\.state_engine$/, 'remove it, since the state is always in memory'],
]

/**
 * @param path the dotted key as written
 * @param root the shape of a configuration file
 */
export function unknownKeyText(path: string, root: StructShape): string {
  const message = `invalid config key ${path}`
  const later = LATER.find(([key]) => key.test(path.toLowerCase()))
  if (later !== undefined) {
    return `${message}: added in Consul ${later[1]}, but Proconsul supports the keys of 1.16; remove it to start`
  }
  const removed = REMOVED.find(([key]) => key.test(path.toLowerCase()))
  if (removed !== undefined) return `${message}: ${removed[1]}`
  const near = nearestKey(path.toLowerCase(), root)
  return near === undefined ? message : `${message}: did you mean ${near}?`
}

/** Suggests a similarly spelled key in the same block, or else the only key with this name in another block. */
function nearestKey(path: string, root: StructShape): string | undefined {
  const at = path.lastIndexOf('.')
  const [parent, name] = [path.slice(0, Math.max(at, 0)), path.slice(at + 1)]
  const block = parent === '' ? root : blockAt(root, parent)
  const prefix = parent === '' ? '' : `${parent}.`
  const best = nearestName(name, block?.fields.keys() ?? [])
  if (best !== undefined) return prefix + best
  const elsewhere = namesakes(root, '', name)
  return elsewhere.length === 1 ? elsewhere[0] : undefined
}

function blockAt(root: StructShape, path: string): StructShape | undefined {
  let at: Shape | undefined = root
  for (const part of path.replaceAll(/\[\d+\]/g, '').split('.')) {
    at = at !== undefined && typeof at === 'object' && at.kind === 'struct' ? at.fields.get(part) : undefined
    if (typeof at === 'object' && at.kind === 'list') at = at.of
  }
  return typeof at === 'object' && at.kind === 'struct' ? at : undefined
}

/** Finds keys with this name in nested blocks, except in service and check definitions. */
function namesakes(block: StructShape, prefix: string, name: string): string[] {
  return [...block.fields].flatMap(([key, shape]) => {
    if (prefix === '' && (key === 'service' || key === 'check')) return []
    const own = prefix !== '' && key === name ? [prefix + key] : []
    const inner = typeof shape === 'object' && shape.kind === 'struct' ? namesakes(shape, `${prefix}${key}.`, name) : []
    return [...own, ...inner]
  })
}
