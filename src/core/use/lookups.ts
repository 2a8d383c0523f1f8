/** Says which service or keys an RPC reads, and what its reply proves that the reader has. */
import type { Index } from '../../base/text/units.ts'
import type { UseKind } from '../../model/cluster/use.ts'
import type { Args, Method, Reply } from '../../model/rpc.ts'

export interface Lookups {
  /** @param index 0 unless the reply has the values of keys as of this index */
  read(kind: UseKind, name: string, found: boolean, index: Index): void
}

/** The reply is undefined while a blocking query is open. */
type Table = { [M in Method]?: (to: Lookups, args: Args<M>, reply: Reply<M> | undefined) => void }

function transaction(to: Lookups, { Ops }: Args<'Txn.Read'>, reply: Pick<Reply<'Txn.Read'>, 'Results'> | undefined) {
  let indexes: Map<string, Index> | undefined
  for (const { KV } of Ops ?? []) {
    if (!KV?.Verb.startsWith('get')) continue
    const { Key } = KV.DirEnt
    const results = reply?.Results ?? []
    // The results of a tree do not show its deletions.
    if (KV.Verb === 'get-tree') to.read('prefix', Key, false, 0)
    else {
      indexes ??= new Map(results.flatMap((result) => (result.KV ? [[result.KV.Key, result.KV.ModifyIndex]] : [])))
      const index = indexes.get(Key) ?? 0
      to.read('key', Key, index > 0, index)
    }
  }
}

export const LOOKUPS: Table = {
  'Catalog.ServiceNodes': (to, { ServiceName }, reply) =>
    to.read('service', ServiceName, Boolean(reply?.ServiceNodes?.length), 0),
  'Catalog.VirtualIPForService': (to, { ServiceName }, reply) => to.read('service', ServiceName, Boolean(reply), 0),
  'Health.ServiceChecks': (to, { ServiceName }, reply) =>
    to.read('service', ServiceName, Boolean(reply?.HealthChecks?.length), 0),
  'Health.ServiceNodes': (to, { ServiceName }, reply) =>
    to.read('service', ServiceName, Boolean(reply?.Nodes?.length), 0),
  'KVS.Changes'(to, { Key, Now }, reply) {
    // `Now` asks only for the present position.
    if (!Now) to.read('prefix', Key, Boolean(reply?.Changes?.length), reply?.ThroughKey ? 0 : (reply?.Through ?? 0))
  },
  'KVS.Get': (to, { Key }, reply) => to.read('key', Key, Boolean(reply?.Entries?.length), reply?.Index ?? 0),
  'KVS.List': (to, { Key }, reply) => to.read('prefix', Key, Boolean(reply?.Entries?.length), reply?.Index ?? 0),
  'KVS.ListKeys': (to, { Prefix }, reply) => to.read('key-names', Prefix, Boolean(reply?.Keys?.length), 0),
  'KVS.Page': (to, { Prefix, KeysOnly }, reply) =>
    to.read(KeysOnly ? 'key-names' : 'prefix', Prefix, Boolean((reply?.Entries ?? reply?.Keys)?.length), 0),
  'PreparedQuery.Execute'(to, _, reply) {
    // After a failover to another datacenter, the query has still looked here first.
    if (reply !== undefined) to.read('service', reply.Service, Boolean(reply.Nodes?.length), 0)
  },
  'PreparedQuery.ExecuteRemote': (to, { Query }, reply) =>
    to.read('service', Query.Service.Service, Boolean(reply?.Nodes?.length), 0),
  'Txn.Apply': transaction,
  'Txn.Read': transaction,
}
