/**
 * State and helpers shared by the steps of a resolution: the query, the answer so far, the requests it may yield, and
 * error handling. The entry point is `resolve.ts`.
 */
import { parseGoDuration } from '../../base/go/duration.ts'
import type { Random } from '../../base/random.ts'
import type { Slices } from '../../base/slices.ts'
import { NANOS_PER_MS, NANOS_PER_SECOND } from '../../base/text/units.ts'
import type { Node } from '../../model/catalog/catalog.ts'
import type { CheckServiceNode } from '../../model/catalog/health-methods.ts'
import { ConsulError } from '../../model/errors.ts'
import type { QueryMeta } from '../../model/query.ts'
import type { Args, Methods, Reply } from '../../model/rpc.ts'
import type { Candidate, InstanceFilter } from './candidates.ts'
import { type Question, RCODE, type Resource, type SOARecord } from './message.ts'
import { branchAt } from './name.ts'
import type { Measure } from './trim.ts'
import type { Zone } from './zone.ts'

type DnsMethod =
  | 'Health.ServiceNodes'
  | 'Catalog.NodeServices'
  | 'Catalog.ListNodes'
  | 'Catalog.ListDatacenters'
  | 'Catalog.ServiceNodes'
  | 'Catalog.VirtualIPForService'
  | 'PreparedQuery.Execute'
type RpcRequest = { [M in DnsMethod]: { method: M; args: Args<M> } }[DnsMethod]

/**
 * A request yielded by the resolver. `Recurse` looks up an external name through the recursors and returns its records,
 * if any. `otherwise` is the type to try if the name exists but has no records of the first type.
 */
export type DnsRequest = RpcRequest | { method: 'Recurse'; question: Question; otherwise?: number }
/** The reply to a yielded request. A failed RPC is thrown into the generator as a `ConsulError`. */
export type DnsReply = Methods[DnsMethod]['reply'] | Resource[]
/** It yields nothing at the end of a time slice, and then takes no reply. */
export type Resolution<T> = Generator<DnsRequest | SliceEnd, T, DnsReply | undefined>
type SliceEnd = Slices<never> extends Generator<infer Yielded> ? Yielded : never

export interface Query {
  question: Question
  network: 'udp' | 'tcp'
  /** The client's UDP payload size; 512 without EDNS. */
  udpSize: number
  /** Size of the response's OPT record; 0 without EDNS. */
  ednsBytes: number
  /** The client's IP address. */
  clientIp?: string
  /** EDNS client subnet address, 4 or 16 bytes (RFC 7871). */
  subnet?: Uint8Array
  /** The RD flag is clear, as in the queries of a resolver that follows delegations. */
  isIterative?: true
}

export interface ResolverEnv {
  random: Random
  measure: Measure
  /** Unix time in seconds, used as the zone's serial number. */
  unixTime: number
  /** Whether every answer gets its `source`, so that it can be explained. */
  keepsSource?: true
}

/** The response to send. If `forward` is set, the query goes to the recursors and this is the fallback. */
export interface Answer {
  /** Header flags and response code, without the QR bit and the bits copied from the query. */
  flags: number
  answers: Resource[]
  authority: Resource[]
  additional: Resource[]
  /** False to omit the OPT record, as when refusing a name outside the domain. */
  edns: boolean
  /** The answer may depend on the client's location, so it is valid only for the client's subnet. */
  local: boolean
  forward: boolean
  /** It is built from a last known answer. */
  stale?: true
  /** Set if the lookup found nothing, or with `keepsSource`. */
  source?: ServiceSource | NodeSource | undefined
  /** Why the lookup's read failed. */
  error?: ConsulError
}

/** The read that an answer was made from. */
interface Source {
  /** Of the service or node. For a prepared query, it is that of the query's service. */
  name: string
  /** It may be a peer (`isPeer`). */
  datacenter: string
  meta: QueryMeta
  /** Set for a peer's catalog and a prepared query, whose results need not follow from the token's rules for `name`. */
  hasOtherRules?: boolean
}

export interface ServiceSource extends Source {
  resource: 'service'
  filter: InstanceFilter
  /** All that the read returned. */
  instances: CheckServiceNode[]
  /** Those that the resolver selected. */
  list: Candidate[]
}

export interface NodeSource extends Source {
  resource: 'node'
  node: Node | undefined
}

/** The state of one resolution. */
export interface Task {
  zone: Zone
  env: ResolverEnv
  query: Query
  answer: Answer
  /** The domain or alternative domain in the question's letter case, used as the suffix of names in the answer. */
  domain: string
  /** Remaining number of CNAMEs that may be followed. */
  aliasDepth: number
  /** Number of address or SRV records from which on further ones would only be trimmed again. */
  answersMax: number
  /** Resolves a name under the domain. CNAME resolution calls it recursively. */
  lookUpName(task: Task, below: string): Resolution<void>
}

export const emptyAnswer = (): Answer => ({
  flags: 0,
  answers: [],
  authority: [],
  additional: [],
  edns: true,
  local: false,
  forward: false,
})

/** Yields an RPC and types its reply by the method. */
export function* callRpc<M extends DnsMethod>(method: M, args: Args<M>): Resolution<Reply<M>> {
  return (yield { method, args } as RpcRequest) as Reply<M>
}

/** Makes a stale read if allowed, and retries against the leader if the result exceeds `max_stale`. */
export function* callWithMaxStale<M extends 'Health.ServiceNodes' | 'Catalog.NodeServices' | 'PreparedQuery.Execute'>(
  { zone }: Task,
  method: M,
  args: Args<M>,
): Resolution<Reply<M>> {
  const reply = (yield { method, args } as RpcRequest) as Reply<M>
  if (!zone.allowStale || reply.LastContact <= zone.maxStaleMs * NANOS_PER_MS) return reply
  return yield* callRpc(method, { ...args, AllowStale: false })
}

/** Resolvers take a greater TTL for 0 (RFC 2181, section 8). */
export const TTL_SECONDS_MAX = 2 ** 31 - 1

/** Converts a Go duration to whole seconds; 0 if it is empty or invalid. */
export function secondsOf(text: string): number {
  return Math.min(Math.max(0, Math.floor((parseGoDuration(text) ?? 0) / NANOS_PER_SECOND)), TTL_SECONDS_MAX)
}

/**
 * Builds the SOA record of the queried domain. Its owner name starts at the lookup type label, as in `service.consul.`,
 * because a resolver that forwards only `service.consul` to this agent rejects records from above that zone.
 */
export function soa({ zone, domain, env, query: { question } }: Task): SOARecord {
  const { refresh, retry, expire, minimum } = zone.soa
  const { name, nameserver, mailbox } = apexNames(domain)
  const queried = question.name.toLowerCase()
  const below = queried.endsWith(name) ? queried.length - name.length : 0
  return {
    type: 'SOA',
    name: below > 0 ? queried.slice(branchAt(queried, below)) : name,
    // Equal to `minimum`, so that all resolvers cache a negative answer for the same time.
    ttl: minimum,
    nameserver,
    mailbox,
    serial: env.unixTime,
    refresh,
    retry,
    expire,
    minimum,
  }
}

interface ApexNames {
  name: string
  nameserver: string
  mailbox: string
}

/** Cached names for the most recently queried domain, which rarely changes. */
let lastNames: ApexNames & { domain: string } = { domain: '', name: '', nameserver: '', mailbox: '' }

function apexNames(domain: string): ApexNames {
  if (lastNames.domain !== domain) {
    const name = domain.toLowerCase()
    lastNames = { domain, name, nameserver: `ns.${name}`, mailbox: `hostmaster.${name}` }
  }
  return lastNames
}

/** Sets NXDOMAIN. */
export function nameError(task: Task): void {
  task.answer.flags |= RCODE.nameError
}

export function setErrorCode({ answer }: Task, error: unknown): void {
  answer.flags |= rcodeOfError(error)
  answer.error = error as ConsulError
}

/** Maps an RPC error to a response code. Any other exception is a bug and is rethrown. */
export function rcodeOfError(error: unknown): number {
  if (!(error instanceof ConsulError)) throw error
  const unknown = error.code === 'no-path-to-datacenter' || error.code === 'query-not-found'
  return unknown ? RCODE.nameError : RCODE.serverFailure
}
