/** Resolves the precedence of a destination's intentions into Envoy's RBAC policies. */
import type { Slices } from '../../../base/slices.ts'
import type { Permission, Policy, Principal, RBAC } from '../../../model/envoy/types.ts'
import type { Intention } from '../../../model/mesh/intention.ts'
import { eachInSteps } from '../steps.ts'
import type { Callers } from './callers.ts'
import { ALWAYS, NEVER } from './conditions.ts'

const WILDCARD = '*'

/**
 * The intention that decides for each source of a cluster, with the wildcard last.
 * @param intentions all of the destination's, highest precedence first
 * @param peer "" for this cluster
 */
export function decidingIntentions(intentions: readonly Intention[], peer = ''): Intention[] {
  const bySource = new Map<string, Intention>()
  for (const intention of intentions) {
    const { SourcePeer, SourceNS, SourceName } = intention
    if (SourcePeer.toLowerCase() !== peer.toLowerCase() || !['', 'default', WILDCARD].includes(SourceNS)) continue
    if (!bySource.has(SourceName)) bySource.set(SourceName, intention)
    // The wildcard leaves no source to intentions of lower precedence.
    if (SourceName === WILDCARD) break
  }
  return [...bySource.values()]
}

/** Under default allow, what the local wildcard denies is also denied to a peer that has no wildcard of its own. */
export function peerIntentions(intentions: readonly Intention[], peer: string, defaultAllow: boolean): Intention[] {
  const own = decidingIntentions(intentions, peer)
  if (!defaultAllow || own.at(-1)?.SourceName === WILDCARD) return own
  return [...own, ...decidingIntentions(intentions).filter(({ SourceName }) => SourceName === WILDCARD)]
}

/** The sources of one cluster. */
export interface Sources {
  callers: Callers
  /** By source, with the wildcard last: the requests that do not get the default action. */
  exceptions: ReadonlyMap<string, Permission>
}

/**
 * The policies list the exceptions to the default action.
 * @param denied callers that are refused even under default allow
 */
export function* rbacRules(clusters: readonly Sources[], defaultAllow: boolean, denied?: Principal): Slices<RBAC> {
  const policies: Record<string, Policy> = {}
  const layer4: Principal[] = []
  const all = clusters.flatMap((sources) => Array.from(sources.exceptions, (entry) => [sources, ...entry] as const))
  for (const [i, [sources, source, permission]] of all.entries()) {
    yield
    if (permission === NEVER) continue
    const principal = source === WILDCARD ? yield* otherSources(sources, defaultAllow) : sources.callers.service(source)
    if (permission === ALWAYS) layer4.push(principal)
    else policies[`consul-intentions-layer7-${i}`] = { principals: [principal], permissions: [permission] }
  }
  if (defaultAllow && denied !== undefined) layer4.push(denied)
  if (layer4.length > 0) policies['consul-intentions-layer4'] = { principals: layer4, permissions: [ALWAYS] }
  return { action: defaultAllow ? 'DENY' : 'ALLOW', policies }
}

/** A wildcard allows only services, but also denies the other holders of mesh certificates, such as agents. */
function* otherSources({ callers, exceptions }: Sources, defaultAllow: boolean): Slices<Principal> {
  const named = [...exceptions.keys()].filter((source) => source !== WILDCARD)
  const ids: Principal[] = yield* eachInSteps(named, (source) => ({ not_id: callers.service(source) }))
  const scope = defaultAllow ? callers.anyone : callers.anyService
  if (scope !== undefined) ids.unshift(scope)
  return ids.length > 1 ? { and_ids: { ids } } : (ids[0] ?? { any: true })
}
