/**
 * Tells what ACLs have hidden from what was deleted. A list omits both alike, and its header does not settle it: that is
 * also set for a token that never could read everything, and is missing for anonymous requests and streamed health
 * queries. So whatever has disappeared is read by its name, which the servers refuse if it is hidden. The agent's own
 * verdict would not do, since Consul's agents cache policies.
 */
import { brand } from '../../base/brand.ts'
import type { Millis } from '../../base/text/units.ts'
import { ApiError, bodyText, type Caller, type ReadOptions, requestOptions } from '../transport/client.ts'
import { isUnknownToken } from '../transport/token.ts'

/** Reads in flight at once. */
const BATCH = 8
/** How long an agent's word that ACLs are disabled is trusted. */
const DISABLED_MS: Millis = 600_000

/** The token may no longer read what a helper has, so the helper keeps the last values. */
export class PermissionLostError extends ApiError {
  override name = 'PermissionLostError'
  /** The keys, or the IDs of the instances, that are no longer updated. */
  readonly hidden: readonly string[]
  constructor(subject: string, hidden: readonly string[]) {
    const more = hidden.length > 1 ? ` and ${hidden.length - 1} more` : ''
    super(403, `Permission denied: the token may no longer read ${JSON.stringify(hidden[0])}${more} of ${subject}`)
    this.message = `${this.body}. Their last values are kept: check the token's policies`
    this.hidden = hidden
  }
}
brand(PermissionLostError, 'PermissionLostError')

/** `present`: it is readable and may exist, so the list must be read again. */
export type Verdict = 'gone' | 'denied' | 'present'

/**
 * A batch with a single verdict stands for the rest. For `gone`, that holds only while nothing is known to be hidden.
 * Thus neither a typo nor the deletion of a tree costs a request for each name.
 * @param missing the names that the last value has, and the list lacks
 * @param kept those that earlier lists have lacked too. They come last and in random order, so that each gets its turn
 * @returns the names that are not gone
 */
export async function findKept(
  missing: readonly string[],
  kept: ReadonlyMap<string, Verdict>,
  isFiltered: boolean,
  probe: (name: string) => Promise<Verdict>,
): Promise<Map<string, Verdict>> {
  const found = new Map<string, Verdict>()
  const earlier = missing.filter((name) => kept.has(name))
  const start = Math.floor(Math.random() * earlier.length)
  for (const names of [
    missing.filter((name) => !kept.has(name)),
    [...earlier.slice(start), ...earlier.slice(0, start)],
  ]) {
    let rest: Verdict | undefined
    for (let at = 0; at < names.length && rest !== 'gone'; at += BATCH) {
      const batch = names.slice(at, at + BATCH)
      const verdicts = await Promise.all(batch.map((name) => rest ?? probe(name)))
      for (const [each, verdict] of verdicts.entries()) if (verdict !== 'gone') found.set(batch[each]!, verdict)
      if (verdicts.every((verdict) => verdict === verdicts[0])) {
        if (verdicts[0] !== 'gone' || (!isFiltered && found.size === 0 && kept.size === 0)) rest = verdicts[0]
      }
    }
  }
  return found
}

/** What a result with these verdicts tells `keepLive`. @param namesOf what to report for a name that is denied */
export function doubtsOf(subject: string, kept: ReadonlyMap<string, Verdict>, namesOf = (denied: string[]) => denied) {
  const denied = [...kept].flatMap(([name, verdict]) => (verdict === 'denied' ? name : []))
  const lost = denied.length > 0 ? new PermissionLostError(subject, namesOf(denied)) : undefined
  return { lost, isOutdated: denied.length < kept.size }
}

/** Tells the text of a 403 response from that of a proxy or `block_endpoints`, which refuse by path. */
export const isByAcls = (text: string): boolean => text.includes('Permission denied') || isUnknownToken(text)

const disabledAt = new WeakMap<Caller, number>()

/**
 * Asks the agent alone.
 * @returns undefined if it does not say. If it says that ACLs are disabled, that is remembered for `mayHide`
 */
export async function agentAllows(
  caller: Caller,
  Resource: 'key' | 'node' | 'service',
  Segment: string,
  options: ReadOptions,
): Promise<boolean | undefined> {
  const body = JSON.stringify([{ Resource, Segment, Access: 'read' }])
  const response = await caller.send('POST', '/v1/internal/acl/authorize', requestOptions(options), {}, body)
  const text = bodyText(response)
  if (response.status === 401 && text.includes('ACL support disabled')) disabledAt.set(caller, performance.now())
  return response.status === 200 ? /"Allow":\s*true/.test(text) : undefined
}

const enabled = new WeakSet<Caller>()

/** False if ACLs are disabled, which spares the servers all probes. */
export async function mayHide(caller: Caller, options: ReadOptions): Promise<boolean> {
  const isDisabled = () => performance.now() - (disabledAt.get(caller) ?? -Infinity) < DISABLED_MS
  if (enabled.has(caller)) return true
  if (isDisabled()) return false
  // If the agent does not say, the probes do.
  await agentAllows(caller, 'key', '', options).catch(() => undefined)
  if (!isDisabled()) enabled.add(caller)
  return !isDisabled()
}
