/** Where the state keeps enrollment's records: in the system metadata, and in two ACL tokens for each node. */
import { sha256 } from '@noble/hashes/sha2.js'
import { formatUuid } from '../../base/random.ts'
import type { AclToken } from '../acl/acl.ts'

/** Followed by the token's ID. */
export const JOIN_TOKEN_PREFIX = 'proconsul-join-token/'
/** Followed by the node's name in lower case. */
export const ENROLLED_NODE_PREFIX = 'proconsul-enrolled-node/'

/** The policy of every node's DNS token. */
export const DNS_POLICY_NAME = 'enrolled-agent-dns'

export const NODE_TOKEN_KINDS = ['agent', 'dns'] as const
export type NodeTokenKind = (typeof NODE_TOKEN_KINDS)[number]

/** It follows from the name, so a removal also finds the tokens of a join that failed halfway. */
export function nodeTokenAccessor(kind: NodeTokenKind, node: string): string {
  return accessorOf(kind, node)
}

/** Followed by the datacenter, a slash and the name in lower case: a server of another datacenter. */
export const REMOTE_SERVER_PREFIX = 'proconsul-enrolled-server/'
/** The DNS policy as it last was, so that a repair brings back an operator's rules. */
export const LAST_DNS_POLICY_KEY = 'proconsul-enrolled-dns-policy'

/** The global token that servers send to other datacenters in place of a node's DNS token. */
export const SHARED_DNS_ACCESSOR = accessorOf('shared-dns', '')

/** The replication token that is derived from the key of the CA with this fingerprint. */
export const replicationAccessor = (fingerprint: string): string => accessorOf('replication', fingerprint)

export const nodeTokenDescription = (kind: NodeTokenKind, node: string): string =>
  `${kind === 'dns' ? 'DNS' : 'Agent'} token of the enrolled node ${node}`

export const REPLICATION_TOKEN_DESCRIPTION = 'Replication token of enrolled servers'

type Described = Pick<AclToken, 'AccessorID' | 'Description'>

function isNodeToken(kind: NodeTokenKind, { AccessorID, Description }: Described): boolean {
  const prefix = nodeTokenDescription(kind, '')
  return Description.startsWith(prefix) && AccessorID === nodeTokenAccessor(kind, Description.slice(prefix.length))
}

export const isNodeDnsToken = (token: Described): boolean => isNodeToken('dns', token)

/** Whether enrollment has made the token, for agents that find it by themselves. */
export function isEnrollmentToken(token: Described): boolean {
  const isGlobal = token.AccessorID === SHARED_DNS_ACCESSOR || token.Description === REPLICATION_TOKEN_DESCRIPTION
  return isGlobal || NODE_TOKEN_KINDS.some((kind) => isNodeToken(kind, token))
}

function accessorOf(kind: string, name: string): string {
  return formatUuid(sha256(new TextEncoder().encode(`enrollment ${kind} ${name.toLowerCase()}`)).subarray(0, 16))
}
