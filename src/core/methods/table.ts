/**
 * Types of the RPC method table. A method is a pure read over a transaction, a pure function that validates arguments
 * and builds a command, or, for the few that are neither, a handler in the agent. Forwarding, token resolution,
 * blocking and proposing are written once, around this table (agent/dispatch/dispatch.ts).
 */

import type { Random } from '../../base/random.ts'
import { drain, type Slices } from '../../base/slices.ts'
import type { Index, Nanos, WallMs } from '../../base/text/units.ts'
import type { AclAuthMethod, AclToken } from '../../model/acl/acl.ts'
import type { HealthCheck } from '../../model/catalog/health.ts'
import type { Command, Result } from '../../model/command.ts'
import type { EnvoyExtension } from '../../model/config-entries/common.ts'
import type { FeatureUse } from '../../model/features.ts'
import type { ClockMs } from '../../model/kv/expiry.ts'
import type { Found, QueryMeta } from '../../model/query.ts'
import type { RepetitionLimits } from '../../model/request-limits.ts'
import type { Args, Method, Reply } from '../../model/rpc.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import type { Store, Trial } from '../store/store.ts'
import type { PendingWork } from './pending-work.ts'

/** The leader's inputs to a write that are not part of the replicated state. */
export interface Env {
  now: WallMs
  /** Generates a random UUID. */
  uuid(): string
  /** Whether a lock delay currently prevents locking this key. */
  lockDelayed(key: string): boolean
  /** The ended sessions that keep a slot of the semaphore with this holder list (kv/semaphore.ts). */
  delayedHolders?(listKey: string): Iterable<string>
  /** What commands would do to the applied state. */
  tryOut(commands: readonly Command[]): Trial
  /** The leader's side of expiring keys (core/leader/kv-expiry.ts). Without it, an expiry is refused. */
  expiry?: {
    clock(): ClockMs
    /** Whether a proposed write is about to give the key an expiry. */
    isWriting(key: string): boolean
    /** Reports such a write. */
    writing(keys: readonly string[], outcome: Promise<unknown>): void
  }
  /** Reports a proposed registration, which restarts the timers of these checks even if it changes no row. */
  registering?(checks: readonly HealthCheck[]): void
  /** Whether a checker runs the external check with this row key. */
  isProbed?(key: string): boolean
  /** Reports that a command is about to delete all keys, while the state still has them. */
  wiping?(): void
  /** The server's own datacenter and node name. */
  datacenter: string
  node: string
  /** The datacenters that this server knows. */
  datacenters?(): readonly string[]
  /** Which tokens this datacenter may write: all, only local ones, or none. */
  tokens?: 'all' | 'local' | 'none'
  /**
   * The name of a server in this datacenter that would crash on commands or config entry kinds newer than Consul 1.8.7,
   * if there is one.
   */
  olderServer?(): string | undefined
  /**
   * Why a feature of later Consul versions cannot be used yet, if a server lacks it. For uses that the request's
   * arguments do not show; the others are in feature-uses.ts.
   */
  featureRefusal?(use: FeatureUse, authorizer?: Authorizer): string | undefined
  /** Validates a PEM certificate and its key, and returns the error message if any. */
  validateKeyPair?(certificate: string, key: string): string | undefined
  /** Checks an Envoy extension's arguments and version constraints, and returns the end of the error message if any. */
  validateExtension?(extension: EnvoyExtension): Promise<string | undefined>
  /** Checks that the auth method is usable (keys parse, providers respond), and returns the error message if not. */
  validateAuthMethod?(method: AclAuthMethod): Promise<string | undefined>
  /**
   * If true, Envoy overrides (escape hatches and extensions) can be set without `mesh:write`
   * (core/acl/envoy-overrides.ts).
   */
  envoyOverridesUnrestricted?: boolean
  /** Whether an `http-route` keeps weights that are all 0, instead of counting them as omitted. */
  keepsZeroWeights?: boolean
  /** Absent for the defaults. */
  limits?: RepetitionLimits
  /** Logs a warning about input that is accepted anyway. */
  warn?(text: string): void
  /** Minimum session TTL; 0 or absent for Consul's default. */
  sessionTtlMin?: Nanos
}

/** The result of a read: its reply without the query metadata that the dispatcher adds. */
export type FoundOf<M extends Method> = Reply<M> extends QueryMeta ? Found<Reply<M>> : Reply<M>

export type Read<M extends Method> = {
  kind: 'read'
  /** The result also depends on the server's memory, so a read worker's copy of the state cannot give it. */
  usesServerMemory?: true
  /** Skips token resolution. The method gets a deny-all authorizer. */
  skipToken?: true
  /** Throws `ConsulError` to reject the request. `Index` 0 means "no data yet"; the dispatcher raises it to 1. */
  run(txn: ReadTxn, args: Args<M>, authorizer: Authorizer): FoundOf<M>
  /** The same read in time slices, for results that can be too large for one event loop tick. */
  slices?(txn: ReadTxn, args: Args<M>, authorizer: Authorizer): Slices<FoundOf<M>>
  /**
   * A blocking query waits on while only the index of its result rises. This replaces what is compared for that, by
   * default the result. With undefined, every higher index ends the wait.
   */
  compared?(found: FoundOf<M>, args: Args<M>): object | undefined
}

/** What a blocking query compares; see `Read.compared`. The server's memory may change in place. */
export function comparedOf<M extends Method>(read: Read<M>, found: FoundOf<M>, args: Args<M>): object | undefined {
  if (read.compared !== undefined) return read.compared(found, args)
  return read.usesServerMemory ? undefined : withoutIndex(found as object)
}

/** A copy, since the dispatcher adds the query metadata to a result. */
export const withoutIndex = (found: object): object => ({ ...found, Index: 0 })

/**
 * For the reads of keys. They watch exactly their keys, and clients take the wake-up of a list of names, or of an empty
 * prefix, as the sign to read values.
 */
export function neverCompared<T extends Partial<MethodTable>>(table: T): T {
  const entries = Object.entries(table).map(([name, method]) => [
    name,
    method.kind === 'read' ? { ...method, compared: () => undefined } : method,
  ])
  return Object.fromEntries(entries) as T
}

/** Defines a read from its sliced form. */
export function sliced<M extends Method>(
  slices: (txn: ReadTxn, args: Args<M>, authorizer: Authorizer) => Slices<FoundOf<M>>,
): Read<M> {
  return { kind: 'read', run: (txn, args, authorizer) => drain(slices(txn, args, authorizer)), slices }
}

export interface Proposal {
  command: Command
  /** A stored token that the command copies, or whose roles authorize it. The write waits for pending changes of it. */
  sourceToken?: AclToken
  /** Called as soon as the command is proposed. `outcome` settles once it is applied or has failed. */
  onProposed?(outcome: Promise<unknown>): void
  /**
   * Validation that needs time slices. It throws `ConsulError` to reject the request. Otherwise `propose` runs again,
   * with its result, and that command replaces this one.
   */
  check?(txn: ReadTxn): PendingWork<Checked>
}

/** A `check` has passed. The state may have changed since. */
export type Checked = true

export type Proposed<M extends Method> = (Proposal & { done?: Reply<M> }) | { response: Reply<M> }

export type ProposeInSteps<M extends Method> = (
  state: Pick<Store, 'read'>,
  args: Args<M>,
  authorizer: Authorizer,
  env: Env,
) => Slices<Proposed<M>>

/**
 * A part of the state whose serialized writes read nothing that those of another part change. `mesh` has config
 * entries, intentions and virtual IPs.
 */
export type WriteDomain = 'mesh' | 'peering' | 'featureGates' | 'kvRetention' | 'declarations'

/** For a write whose `propose` may be too long for one tick. It is serialized, so that what it has read stays valid. */
export function inSteps<M extends Method>(
  serialized: WriteDomain,
  proposeInSteps: ProposeInSteps<M>,
): Required<Pick<Write<M>, 'serialized' | 'propose' | 'proposeInSteps'>> {
  return {
    serialized,
    proposeInSteps,
    propose: (txn, args, authorizer, env) =>
      drain(proposeInSteps({ read: (query) => query(txn) }, args, authorizer, env)),
  }
}

export type Write<M extends Method> = {
  kind: 'write'
  /**
   * Set if the command depends on more of the state than its write scope names (write-scope.ts), as a config entry does
   * on the others of its discovery chains. The writes of a domain run one at a time, so that none reads what another is
   * about to change.
   */
  serialized?: WriteDomain
  /**
   * Names the only part of the state that a serialized write concerns, if there is one. Other parts need not wait for
   * it.
   */
  subjectOf?(txn: ReadTxn, args: Args<M>): string | undefined
  /**
   * Asynchronous validation that runs first, such as contacting an external server. It does not block other writes.
   * Rejects with `ConsulError`.
   */
  before?(state: Pick<Store, 'read'>, args: Args<M>, authorizer: Authorizer, env: Env): Promise<void>
  /**
   * Returns the command to propose, with the reply in `done` if `reply` cannot derive it; or a response that needs no
   * command. Throws `ConsulError` to reject the request.
   */
  propose(txn: ReadTxn, args: Args<M>, authorizer: Authorizer, env: Env, checked?: Checked): Proposed<M>
  /** Set by `inSteps`. */
  proposeInSteps?: ProposeInSteps<M>
  /** Prefix for the error message when applying the command fails. */
  errorPrefix?: string
  /**
   * Builds the reply after a successful apply. For a failed apply, the dispatcher throws instead of calling this.
   * @param state the state after the command, or a later one
   */
  reply(
    result: Result,
    command: Command,
    index: Index,
    authorizer: Authorizer,
    state: Pick<Store, 'read'>,
    args: Args<M>,
  ): Reply<M> | PendingWork<Reply<M>>
}

/** Inputs of a non-blocking query besides the state. */
export interface QueryContext extends Pick<Env, 'lockDelayed' | 'datacenter'> {
  random: Random
  /** All known datacenters including the local one, nearest first. */
  datacenters(): readonly string[]
  /** Resolves a token. @throws ConsulError acl-not-found */
  authorize(token: string): Authorizer
}

/** The result of a non-blocking query: its reply without the query metadata. */
export type FoundOnce<M extends Method> =
  Reply<M> extends QueryMeta ? Omit<Reply<M>, 'Index' | 'LastContact' | 'KnownLeader'> : Reply<M>

/** The remote part of a prepared query: the calls to its failover targets, which the agent makes. */
export interface Failover<M extends Method> {
  /** In order of preference. */
  failoverTargets: readonly Args<'PreparedQuery.ExecuteRemote'>[]
  /** Whether the reply ends the failover. */
  isFinal(reply: Reply<'PreparedQuery.ExecuteRemote'>): boolean
  /** @param replies of the targets that were tried; undefined for those that did not respond */
  result(replies: readonly (Reply<'PreparedQuery.ExecuteRemote'> | undefined)[]): FoundOnce<M> | Reply<M>
}

export function isFailover<M extends Method>(found: FoundOnce<M> | Failover<M>): found is Failover<M> {
  return typeof found === 'object' && found !== null && 'failoverTargets' in found
}

/** A non-blocking query: it runs once, and its reply has no index. */
export type NonBlockingRead<M extends Method> = {
  kind: 'once'
  /** As for `Read`. */
  usesServerMemory?: true
  /** Skips token resolution. The method itself picks the token and resolves it through `context.authorize`. */
  skipToken?: true
  /**
   * Throws `ConsulError` to reject the request. A returned failover or pending work runs after the transaction has
   * ended.
   */
  run(
    txn: ReadTxn,
    args: Args<M>,
    authorizer: Authorizer,
    context: QueryContext,
  ): FoundOnce<M> | Failover<M> | PendingWork<FoundOnce<M>>
  /** As for `Read`. */
  slices?: OnceInSlices<M>
}

type OnceInSlices<M extends Method> = (
  txn: ReadTxn,
  args: Args<M>,
  authorizer: Authorizer,
  context: QueryContext,
) => Slices<FoundOnce<M> | Failover<M>>

/** Defines a non-blocking query, which picks its token itself, from its sliced form. */
export function slicedOnce<M extends Method>(slices: OnceInSlices<M>): NonBlockingRead<M> {
  return { kind: 'once', skipToken: true, run: (...inputs) => drain(slices(...inputs)), slices }
}

/** Implemented by a handler in the agent, such as Status.*, Catalog.ListDatacenters or Session.Renew. */
export type Handler<M extends Method> = {
  kind: 'handler'
  /**
   * For a handler that proposes with the write's identity: the reply to a later copy, if the command has not failed.
   * @returns undefined if the command has had no effect, so that the handler runs again
   */
  replay?(
    applied: { command: Command; index: Index; result: Result; done: Reply<M> | undefined },
    state: Pick<Store, 'read'>,
  ): Reply<M> | undefined
}

export type MethodDefinition<M extends Method> = Read<M> | NonBlockingRead<M> | Write<M> | Handler<M>
export type MethodTable = { [M in Method]: MethodDefinition<M> }
