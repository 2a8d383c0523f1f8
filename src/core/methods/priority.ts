/** What admission control needs to know of a call: whether it goes first under overload, and how much a write weighs. */
import { isRevocation } from '../../model/revocations.ts'
import type { Args, Method } from '../../model/rpc.ts'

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
  'ACL.WatchChanges': always,
  'ACL.TokenRead': ({ TokenIDType }) => TokenIDType !== 'accessor',
  'ACL.PolicyResolve': always,
  'ACL.RoleResolve': always,
}

const FURTHER_WEIGHT: ByMethod<number> = {
  'KVS.Apply': ({ DirEnt }) => (DirEnt.Value?.length ?? 0) / BYTES_PER_WEIGHT,
  'Txn.Apply': ({ Ops }) => (Ops ?? []).reduce((sum, { KV }) => sum + 1 + valueWeight(KV?.DirEnt.Value), 0),
  'Catalog.Register': ({ Checks }) => 1 + (Checks?.length ?? 0),
  'ACL.PolicySet': ({ Policy }) => valueWeight(Policy.Rules),
}

const valueWeight = (value: { length: number } | null | undefined) => (value?.length ?? 0) / BYTES_PER_WEIGHT

/** Status and operator calls never wait, so that servers can monitor each other, and operators diagnose the cluster. */
export function isExempt(method: Method): boolean {
  return method.startsWith('Status.') || method.startsWith('Operator.')
}

export function isUrgent<M extends Method>(method: M, args: Args<M>): boolean {
  return isExempt(method) || isRevocation(method, args) || URGENT[method]?.(args) === true
}

/** @returns a whole number; 1 for a small write */
export function weightOf<M extends Method>(method: M, args: Args<M>): number {
  return 1 + Math.floor(FURTHER_WEIGHT[method]?.(args) ?? 0)
}
