/**
 * The fields that a filter can select, for each type of row. Names and types are those of Consul's structs
 * (agent/structs/structs.go, api/agent.go), except those that Consul excludes: indexes, check definitions and opaque
 * configuration.
 */

import { healthCheck } from '../../model/catalog/health.ts'
import { node } from '../../model/catalog/node.ts'
import { nodeService, serviceNode } from '../../model/catalog/service.ts'
import { serviceDefaults } from '../../model/config-entries/proxy.ts'
import type { Field as StructField } from '../../model/fields.ts'

export type Field =
  /** `sized` text is a byte slice in Go, and so can be tested for emptiness. */
  | { kind: 'text'; sized?: true }
  | { kind: 'int' }
  | { kind: 'bool' }
  | { kind: 'list'; of: Field }
  /** A map, in which a selector may name any key. */
  | { kind: 'map'; of: Field }
  /** An omitted struct has the zero values of its fields, unless it is a `pointer`. */
  | { kind: 'struct'; fields: Fields; pointer?: true }

export type Fields = Readonly<Record<string, Field>>

const text: Field = { kind: 'text' }
const int: Field = { kind: 'int' }
const bool: Field = { kind: 'bool' }
const list = (of: Field): Field => ({ kind: 'list', of })
const map = (of: Field): Field => ({ kind: 'map', of })
const struct = (fields: Fields): Field => ({ kind: 'struct', fields })

export const NODE_FIELDS: Fields = { ...fieldsFrom(node), Partition: text }
export const NODE_SERVICE_FIELDS: Fields = fieldsFrom(nodeService)

/** The agent's own services have the same field names in a different struct. */
export const AGENT_SERVICE_FIELDS: Fields = NODE_SERVICE_FIELDS

export const SERVICE_NODE_FIELDS: Fields = fieldsFrom(serviceNode)
export const HEALTH_CHECK_FIELDS: Fields = fieldsFrom(healthCheck)

/** A gossip member. */
export const MEMBER_FIELDS: Fields = {
  Name: text,
  Addr: { kind: 'text', sized: true },
  Port: int,
  Tags: map(text),
  Status: int,
  ProtocolMin: int,
  ProtocolMax: int,
  ProtocolCur: int,
  DelegateMin: int,
  DelegateMax: int,
  DelegateCur: int,
}

export const CHECK_SERVICE_NODE_FIELDS: Fields = {
  Node: struct(NODE_FIELDS),
  Service: struct(NODE_SERVICE_FIELDS),
  Checks: list(struct(HEALTH_CHECK_FIELDS)),
}

/** A node with its services and checks, as the UI requests it. */
export const NODE_INFO_FIELDS: Fields = {
  ID: text,
  Node: text,
  Partition: text,
  PeerName: text,
  Address: text,
  TaggedAddresses: map(text),
  Meta: map(text),
  Services: list(struct(NODE_SERVICE_FIELDS)),
  Checks: list(struct(HEALTH_CHECK_FIELDS)),
}

export const INTENTION_FIELDS: Fields = {
  ID: text,
  Description: text,
  SourceNS: text,
  SourceName: text,
  DestinationNS: text,
  DestinationName: text,
  SourcePartition: text,
  DestinationPartition: text,
  SourcePeer: text,
  SourceSamenessGroup: text,
  SourceType: text,
  Action: text,
  DefaultAddr: text,
  DefaultPort: int,
  Meta: map(text),
  Precedence: int,
}

/** Derives the filterable fields from a struct's schema. */
function fieldsFrom(field: StructField): Fields {
  if (field.kind !== 'struct') return {}
  const known = Object.entries(field.fields).map(([name, each]) => [name, fieldFrom(each)])
  return Object.fromEntries(known.filter(([, each]) => each !== undefined))
}

function fieldFrom(field: StructField): Field | undefined {
  if (field.skipFilter || field.skipJson) return undefined
  switch (field.kind) {
    case 'struct':
      return struct(fieldsFrom(field))
    case 'pointer': {
      const of = fieldFrom(field.of)
      return of?.kind === 'struct' ? { ...of, pointer: true } : of
    }
    case 'list':
    case 'map': {
      const of = fieldFrom(field.of)
      return of && (field.kind === 'list' ? list : map)(of)
    }
    case 'boolean':
      return bool
    case 'string':
      return text
    case 'integer':
    case 'uint32':
    case 'nanos':
    case 'duration':
      return int
    default:
      return undefined
  }
}

export const SERVICE_DEFAULTS_FIELDS: Fields = fieldsFrom(serviceDefaults)

export const EXPORTED_SERVICE_FIELDS: Fields = {
  Service: text,
  Consumers: struct({ Peers: list(text), Partitions: list(text) }),
}
