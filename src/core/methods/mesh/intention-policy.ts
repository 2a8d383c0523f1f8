/** The decision when no intention matches, for the reads that report or depend on it. */
import type { Method } from '../../../model/rpc.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import type { DefaultPolicy } from '../../acl/permissions.ts'

const READS: ReadonlySet<Method> = new Set([
  'Intention.Check',
  'Internal.IntentionUpstreams',
  'Internal.IntentionUpstreamsDestination',
  'Internal.ServiceTopology',
])

/**
 * Adds the server's `default_intention_policy` to the arguments of such a read. No codec has the field, so no caller
 * can.
 */
export function withIntentionPolicy<A>(method: Method, args: A, IntentionPolicy: DefaultPolicy | undefined): A {
  return IntentionPolicy !== undefined && READS.has(method) ? { ...args, IntentionPolicy } : args
}

export function allowsByDefault(args: object, authorizer: Authorizer): boolean {
  return 'IntentionPolicy' in args ? args.IntentionPolicy === 'allow' : authorizer.intentionDefaultAllow !== false
}
