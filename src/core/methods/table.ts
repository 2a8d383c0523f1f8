/**
 * What each RPC method means: a pure read over a transaction, or a pure check that turns arguments into a command, or
 * (the exit for the few that are neither) something the server itself does. Forwarding, tokens, blocking and proposing
 * are written once, around this table (agent/dispatch/dispatch.ts).
 */
import type { Random } from '../../base/random.ts'
import type { Index, Nanos, WallMs } from '../../base/units.ts'
import type { AclAuthMethod } from '../../model/acl.ts'
import type { Command, Result } from '../../model/command.ts'
import type { Found, QueryMeta } from '../../model/query.ts'
import type { Args, Method, Reply } from '../../model/rpc.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { drain, type Slices } from '../store/engine/slices.ts'
import type { Store } from '../store/store.ts'

/** What only the leader knows at the moment of proposing. */
export interface Env {
  now: WallMs
  /** A fresh random UUID. */
  uuid(): string
  /** True while a lock-delay keeps this key from being locked. */
  lockDelayed(key: string): boolean
  /** The server's own datacenter and node name. */
  datacenter: string
  node: string
  /** Where tokens may be written: all here, those that count in this datacenter alone, or none. */
  tokens?: 'all' | 'local' | 'none'
  /** A server of the datacenter that ends at commands and kinds of entries which came after Consul 1.8.7, if there is one. */
  olderServer?(): string | undefined
  /** What is wrong with a certificate and its key, both in PEM. */
  keyPairFault?(certificate: string, key: string): string | undefined
  /** What keeps the method from letting anybody in: keys that cannot be read, servers that do not answer. */
  authMethodFault?(method: AclAuthMethod): Promise<string | undefined>
  /** Envoy overrides need no `mesh:write` (core/acl/envoy-overrides.ts). */
  envoyOverridesUnrestricted?: boolean
  /** Tells operators of what is taken all the same. */
  warn?(text: string): void
  /** The shortest time to live of a session; 0 or absent: Consul's own. */
  sessionTtlMin?: Nanos
}

/** What a read finds: its reply, without what only the dispatcher knows. */
export type FoundOf<M extends Method> = Reply<M> extends QueryMeta ? Found<Reply<M>> : Reply<M>

export type Read<M extends Method> = {
  kind: 'read'
  /** The token that is shown is not looked up, known or not: `can` allows nothing. */
  anyToken?: true
  /** Throws `ConsulError` to refuse. `Index` 0 means "nothing yet"; the dispatcher answers at least 1. */
  run(txn: ReadTxn, args: Args<M>, can: Authorizer): FoundOf<M>
  /** The same in slices, for methods whose answers can be too large for one turn of the event loop. */
  slices?(txn: ReadTxn, args: Args<M>, can: Authorizer): Slices<FoundOf<M>>
}

/** A read whose only form is that in slices. */
export function sliced<M extends Method>(
  slices: (txn: ReadTxn, args: Args<M>, can: Authorizer) => Slices<FoundOf<M>>,
): Read<M> {
  return { kind: 'read', run: (txn, args, can) => drain(slices(txn, args, can)), slices }
}

export type Write<M extends Method> = {
  kind: 'write'
  /**
   * What it proposes builds on what it reads: such writes wait for each other, so that none builds on what another is
   * about to change.
   */
  inTurn?: true
  /**
   * What must be found out outside of the state first, such as whether a server answers. Nobody else waits meanwhile.
   * Rejects with `ConsulError` to refuse.
   */
  before?(state: Pick<Store, 'read'>, args: Args<M>, can: Authorizer, env: Env): Promise<void>
  /**
   * The command to put into the log, with the answer once it is done if `reply` cannot tell it; or an answer that needs
   * none. Throws `ConsulError` to refuse.
   */
  propose(
    txn: ReadTxn,
    args: Args<M>,
    can: Authorizer,
    env: Env,
  ): { command: Command; done?: Reply<M> } | { answer: Reply<M> }
  /** Stands before what the state says when it refuses the command. */
  refusal?: string
  /**
   * A failed result never comes here: the dispatcher throws its message.
   * @param state as the command left it, or a later one
   */
  reply(result: Result, command: Command, index: Index, can: Authorizer, state: Pick<Store, 'read'>): Reply<M>
}

/** What a search may know besides the state. */
export interface Surroundings extends Pick<Env, 'lockDelayed' | 'datacenter'> {
  random: Random
  /** All that servers are known of, nearest first, one's own among them. */
  datacenters(): readonly string[]
  /** What a token may do. @throws ConsulError acl-not-found */
  authorize(token: string): Authorizer
}

/** A reply that tells no index, without what only the dispatcher knows. */
export type FoundOnce<M extends Method> =
  Reply<M> extends QueryMeta ? Omit<Reply<M>, 'Index' | 'LastContact' | 'KnownLeader'> : Reply<M>

/** What is left to do in other datacenters: yields calls, is sent their replies; a call that failed is thrown into it. */
export type Elsewhere<M extends Method, R extends Method> = Generator<
  { method: R; args: Args<R> },
  FoundOnce<M> | Reply<M>,
  Reply<R>
>

/** A search over the state that is done once: it never blocks, and its reply tells no index. */
export type Once<M extends Method> = {
  kind: 'once'
  /** As of reads: what is found says by whose token it is seen, and `around` is asked for its rights. */
  anyToken?: true
  /** Throws `ConsulError` to refuse. The transaction is over when the generator goes on. */
  run(
    txn: ReadTxn,
    args: Args<M>,
    can: Authorizer,
    around: Surroundings,
  ): FoundOnce<M> | Elsewhere<M, 'PreparedQuery.ExecuteRemote'>
}

/** Done by the server outside the state: Status.*, Catalog.ListDatacenters, Session.Renew. */
export type Act = { kind: 'act' }

export type Meaning<M extends Method> = Read<M> | Once<M> | Write<M> | Act
export type MethodTable = { [M in Method]: Meaning<M> }
