/** What admission control needs to know of a call: whether it goes first under overload, and how much a write weighs. */
import { isRevocation } from '../../model/revocations.ts'
import type { Args, Method } from '../../model/rpc.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { mayRegister, mayWrite } from '../acl/required-permissions.ts'

/** A write of this many bytes takes the servers about as long as a further small one. */
const BYTES_PER_WEIGHT = 4 << 10

type ByMethod<T> = { readonly [M in Method]?: (args: Args<M>) => T }

const always = () => true

const URGENT: ByMethod<boolean> = {
  // Renewals, and the reads with which clients monitor a lock or a semaphore.
  'Session.Renew': always,
  'Agentless.Renew': always,
  'Agentless.Extend': always,
  'KVS.Get': ({ RequireConsistent }) => RequireConsistent === true,
  'KVS.List': ({ RequireConsistent }) => RequireConsistent === true,
  // Health changes.
  'Catalog.Register': ({ Check, SkipNodeUpdate }) => Boolean(Check && SkipNodeUpdate),
  'Agentless.Poll': always,
  'Txn.Apply': ({ Ops }) => Ops?.every(({ Check }) => Check) === true,
  // What DNS reads. A server cannot tell a client agent's DNS queries from its other ones.
  'Health.ServiceNodes': always,
  'Catalog.NodeServices': always,
  'PreparedQuery.Execute': always,
  // The lookups on which every authorization at a client agent depends.
  'ACL.TokenRead': ({ TokenIDType }) => TokenIDType !== 'accessor',
  'ACL.PolicyResolve': always,
  'ACL.RoleResolve': always,
}

const mayHoldLocks = (authorizer: Authorizer) => authorizer.allowed('session', 'write-any', '')

/** The urgent calls whose priority takes another permission than one of the method's own to write. */
const ENTITLED: { readonly [M in Method]?: (authorizer: Authorizer, args: Args<M>) => boolean } = {
  'KVS.Apply': mayHoldLocks,
  'KVS.Get': mayHoldLocks,
  'KVS.List': mayHoldLocks,
  'Txn.Apply': mayRegister,
  'Health.ServiceNodes': (authorizer, { ServiceName = '' }) => authorizer.allowed('service', 'read', ServiceName),
  'Catalog.NodeServices': (authorizer, { Node = '' }) => authorizer.allowed('node', 'read', Node),
  'PreparedQuery.Execute': (authorizer) => authorizer.allowed('service', 'read', ''),
}

const FURTHER_WEIGHT: ByMethod<number> = {
  'KVS.Apply': ({ DirEnt }) => (DirEnt.Value?.length ?? 0) / BYTES_PER_WEIGHT,
  'Txn.Apply': ({ Ops }) => (Ops ?? []).reduce((sum, { KV }) => sum + 1 + valueWeight(KV?.DirEnt.Value), 0),
  'Catalog.Register': ({ Checks }) => 1 + (Checks?.length ?? 0),
  'ACL.PolicySet': ({ Policy }) => valueWeight(Policy.Rules),
}

const valueWeight = (value: { length: number } | null | undefined) => (value?.length ?? 0) / BYTES_PER_WEIGHT

/** Status and operator calls, with which agents monitor the servers, and operators diagnose the cluster. */
export function isDiagnostic(method: Method): boolean {
  return method.startsWith('Status.') || method.startsWith('Operator.')
}

/** The calls by which agents watch a server. They have no token, and the server answers them from its memory. */
export function isProbe(method: Method): boolean {
  return method.startsWith('Status.') || method === 'ACL.WatchChanges'
}

/** Whether the call goes before the other calls of its tenant. Any caller can claim that. */
export function isUrgent<M extends Method>(method: M, args: Args<M>): boolean {
  return isDiagnostic(method) || isRevocation(method, args) || URGENT[method]?.(args) === true
}

/** Whether the call also goes before those of other tenants: it is urgent, and its token was granted that kind of work. */
export function earnsPriority<M extends Method>(method: M, args: Args<M>, authorizer: Authorizer): boolean {
  if (!isUrgent(method, args)) return false
  if (method.startsWith('Operator.')) return authorizer.allowed('operator', 'read', '')
  return ENTITLED[method]?.(authorizer, args) ?? mayWrite(method, authorizer)
}

/** @returns a whole number; 1 for a small write */
export function weightOf<M extends Method>(method: M, args: Args<M>): number {
  return 1 + Math.floor(FURTHER_WEIGHT[method]?.(args) ?? 0)
}
