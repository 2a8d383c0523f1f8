/** The decision when no intention matches, for the reads that report or depend on it. */
import type { Method } from '../../../model/rpc.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import type { DefaultPolicy } from '../../acl/permissions.ts'

/** A report must agree with the proxies, which enforce `acl.default_policy` even while ACLs are disabled. */
const REPORTS: ReadonlySet<Method> = new Set(['Intention.Check', 'Internal.ServiceTopology'])
/** These choose the upstreams of transparent proxies, whose own agents may allow more. One too many does no harm. */
const UPSTREAMS: ReadonlySet<Method> = new Set([
  'Internal.IntentionUpstreams',
  'Internal.IntentionUpstreamsDestination',
])

export interface IntentionSettings {
  enabled: boolean
  defaultPolicy?: DefaultPolicy
  intentionPolicy?: DefaultPolicy
}

/** Adds the server's default to the arguments of such a read. No codec has the field, so no caller can. */
export function withIntentionPolicy<A>(method: Method, args: A, acl: IntentionSettings | undefined): A {
  const isReport = REPORTS.has(method)
  if (acl === undefined || !(isReport || UPSTREAMS.has(method))) return args
  const IntentionPolicy = acl.intentionPolicy ?? (isReport && !acl.enabled ? acl.defaultPolicy : undefined)
  return IntentionPolicy === undefined ? args : { ...args, IntentionPolicy }
}

export function allowsByDefault(args: object, authorizer: Authorizer): boolean {
  return 'IntentionPolicy' in args ? args.IntentionPolicy === 'allow' : authorizer.intentionDefaultAllow !== false
}
