/** What the search needs to know about an HTTP operation, an RPC or gRPC method, or a DNS name form. */
import type { Shape } from '../../src/wire/schema.ts'
import type { Cluster, Role } from './cluster.ts'
import type { Path, Value } from './value.ts'

export interface Operation {
  /** Such as `PUT /v1/kv/`, `rpc KVS.Apply`, `grpc Login` or `dns service`. */
  id: string
  /** All that a client can choose in a request. */
  shape: Shape
  /** Places inside a value that the shape leaves open. */
  morePlaces?: readonly [Path, Shape][]
  /** Valid requests, which the search changes in one place at a time. */
  examples: readonly Value[]
  /** Whether an accepted request may store something. */
  writes: boolean
  /** The declared limit of a request that grows at this place. */
  bytesMax(path: Path): number
  encode(request: Value, token: string): Encoded
}

export interface Encoded {
  bytes: number
  /** Never rejects. */
  send(target: Target, signal: AbortSignal): Promise<Outcome>
}

export interface Target {
  cluster: Cluster
  /** The agent that receives the requests which both kinds serve. */
  via: Role
}

export interface Outcome {
  verdict: 'accepted' | 'refused' | 'too-large' | 'unanswered'
  /** The status, and the start of an error message. */
  status: string
}

export const CLOSED: Outcome = { verdict: 'too-large', status: 'connection closed' }

export const TEXT: Shape = { kind: 'text' }
export const listOf = (of: Shape): Shape => ({ kind: 'list', of, nullable: true })
export const structOf = (fields: Record<string, Shape>): Shape => ({ kind: 'struct', fields })
