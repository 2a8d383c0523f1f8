/** Where the state keeps enrollment's records: in the system metadata, and in two ACL tokens for each node. */
import { sha256 } from '@noble/hashes/sha2.js'
import { formatUuid } from '../../base/random.ts'

/** Followed by the token's ID. */
export const JOIN_TOKEN_PREFIX = 'proconsul-join-token/'
/** Followed by the node's name in lower case. */
export const ENROLLED_NODE_PREFIX = 'proconsul-enrolled-node/'

export const NODE_TOKEN_KINDS = ['agent', 'dns'] as const
export type NodeTokenKind = (typeof NODE_TOKEN_KINDS)[number]

/** It follows from the name, so a removal also finds the tokens of a join that failed halfway. */
export function nodeTokenAccessor(kind: NodeTokenKind, node: string): string {
  return formatUuid(sha256(new TextEncoder().encode(`enrollment ${kind} ${node.toLowerCase()}`)).subarray(0, 16))
}
