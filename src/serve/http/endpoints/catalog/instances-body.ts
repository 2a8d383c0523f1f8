/**
 * The body of a health query's instances. A service is read far more often than it changes, and by many watchers at
 * once, so its body is cached: a short one whole, and a long one in parts, which are encoded as the client reads them.
 */
import type { CheckServiceNode } from '../../../../model/catalog/health-methods.ts'
import { chunksOf, documentInPart, encodeInPart } from '../../../../wire/json/gaps.ts'
import { type Depth, lineBreak } from '../../../../wire/json/json.ts'
import { checkServiceNodesJson } from '../../../../wire/json/rows.ts'
import { BodyCache, type ResponseInParts } from '../../framework/cached-body.ts'

type Instances = readonly CheckServiceNode[]

const WHOLE_INSTANCES_MAX = 1000
/** Each instance repeats the checks of its node. */
const WHOLE_CHECKS_MAX = 8000
/** Of instances and checks together. */
const ROWS_IN_PART = 256

/** Both are keyed by their first instance. */
const bodies = new BodyCache<CheckServiceNode, Instances>(sameItems)
const parts = new BodyCache<CheckServiceNode, { instances: Instances; frame: string }>(
  (a, b) => a.frame === b.frame && sameItems(a.instances, b.instances),
)

export function setInstancesBody(response: ResponseInParts, instances: Instances, depth: Depth): void {
  if (isLong(instances)) {
    response.body = partsOf(instances, depth)
    response.hasCachedParts = true
  } else response.body = wholeBody(instances, depth)
}

function isLong(instances: Instances): boolean {
  if (instances.length > WHOLE_INSTANCES_MAX) return true
  let checks = 0
  for (const { Checks } of instances) checks += Checks.length
  return checks > WHOLE_CHECKS_MAX
}

function wholeBody(instances: Instances, depth: Depth): string | Uint8Array | Generator<string> {
  const first = instances[0]
  const cached = first === undefined ? undefined : bodies.get(first, instances, depth)
  if (cached !== undefined) return cached
  const text = encodeInPart(checkServiceNodesJson, instances, depth)
  if (typeof text !== 'string') return chunksOf([text, depth < 0 ? '' : '\n'])
  const body = depth < 0 ? text : `${text}\n`
  return first === undefined ? body : bodies.set(first, instances, depth, body)
}

function* partsOf(all: Instances, depth: Depth): Generator<string | Uint8Array> {
  const close = depth < 0 ? ']' : `${lineBreak(depth)}]`
  for (let at = 0; at < all.length;) {
    const from = at
    for (let rows = 0; at < all.length && rows < ROWS_IN_PART; at++) rows += 1 + all[at]!.Checks.length
    const before = from === 0 ? '[' : ','
    const after = at < all.length ? '' : depth < 0 ? close : `${close}\n`
    const part = { instances: all.slice(from, at), frame: before + after }
    const encode = () => before + checkServiceNodesJson(part.instances, depth).slice(1, -close.length) + after
    const found = parts.get(all[from]!, part, depth) ?? documentInPart(encode)
    if (found instanceof Uint8Array) yield found
    else if (typeof found === 'string') yield parts.set(all[from]!, part, depth, found)
    else yield* chunksOf([found])
  }
}

/** Instances are immutable and shared between replies until the catalog changes, so identity comparison suffices. */
function sameItems<T>(a: readonly T[], b: readonly T[]): boolean {
  if (a.length !== b.length) return false
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false
  return true
}
