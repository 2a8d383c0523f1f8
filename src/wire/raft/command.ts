/**
 * Encoding of Raft log commands: a type byte followed by a msgpack body (docs/internals/fsm-and-snapshots.md), or a
 * protobuf body for peerings and resources. Unknown types are preserved as raw bytes, since Consul servers in the same
 * cluster may write them.
 */

import type { Slices } from '../../base/slices.ts'
import type { NodeCoordinate } from '../../model/catalog/coordinate.ts'
import { IDENTITY_KEY } from '../../model/cluster/identity.ts'
import { COMMAND_NUMBERS, type Command, IGNORABLE } from '../../model/command.ts'
import { decodeInSlices, MsgpackError, Reader, Writer } from '../msgpack/msgpack.ts'
import { type Codec, filled, list } from '../schema.ts'
import {
  authMethodBatchDelete,
  authMethodBatchSet,
  bindingRuleBatchDelete,
  bindingRuleBatchSet,
  legacyAclRequest,
  policyBatchDelete,
  policyBatchSet,
  roleBatchDelete,
  roleBatchSet,
  tokenBatchDelete,
  tokenBatchSet,
  tokenBootstrap,
} from '../structs/acl.ts'
import { autopilotSetConfigRequest } from '../structs/autopilot.ts'
import { deregisterRequest, registerRequest } from '../structs/catalog.ts'
import { configEntryRequest } from '../structs/config-entry.ts'
import { caLeafRequest, caRequest } from '../structs/connect-ca.ts'
import { nodeCoordinate } from '../structs/coordinate.ts'
import { federationStateRequest } from '../structs/federation-state.ts'
import { intentionRequest } from '../structs/intention.ts'
import { kvsRequest, tombstoneRequest } from '../structs/kv.ts'
import { kvHistoryCommand } from '../structs/kv-history.ts'
import {
  peeringIdRequest,
  peeringNameRequest,
  peeringSecretsRequest,
  peeringWriteRequest,
  resourceRequest,
  trustBundleWriteRequest,
} from '../structs/peering.ts'
import { preparedQueryRequest } from '../structs/prepared-query.ts'
import { sessionRequest } from '../structs/session.ts'
import { systemMetadataRequest } from '../structs/system-metadata.ts'
import { txnRequest } from '../structs/txn.ts'
import { serviceVirtualIp } from '../structs/virtual-ip.ts'
import { readLoggedWrite, writeLoggedWrite } from './logged-write.ts'
import { decodeRestore, encodeRestore, isRestore } from './restore.ts'
import { readStamp, writeStamp } from './stamp.ts'

/** A command of an unknown type. `data` is its body, without the type byte. */
export interface OpaqueCommand {
  type: 'Opaque'
  /** Consul's message type number, without the `IGNORABLE` flag bit. */
  number: number
  ignorable: boolean
  data: Uint8Array
}

type NumberedType = keyof typeof COMMAND_NUMBERS
type Bodies = { [T in NumberedType]: Codec<Extract<Command, { type: T }>['body']> }

const BODIES: Bodies = {
  Register: registerRequest,
  Deregister: deregisterRequest,
  KVS: kvsRequest,
  Session: sessionRequest,
  ACL: legacyAclRequest,
  Tombstone: tombstoneRequest,
  CoordinateBatchUpdate: filled(list<NodeCoordinate>(nodeCoordinate), () => []),
  PreparedQuery: preparedQueryRequest,
  Txn: txnRequest,
  Autopilot: autopilotSetConfigRequest,
  ACLBootstrap: tokenBootstrap,
  Intention: intentionRequest,
  ConnectCA: caRequest,
  ACLTokenSet: tokenBatchSet,
  ACLTokenDelete: tokenBatchDelete,
  ACLPolicySet: policyBatchSet,
  ACLPolicyDelete: policyBatchDelete,
  ConnectCALeaf: caLeafRequest,
  ConfigEntry: configEntryRequest,
  ACLRoleSet: roleBatchSet,
  ACLRoleDelete: roleBatchDelete,
  ACLBindingRuleSet: bindingRuleBatchSet,
  ACLBindingRuleDelete: bindingRuleBatchDelete,
  ACLAuthMethodSet: authMethodBatchSet,
  ACLAuthMethodDelete: authMethodBatchDelete,
  FederationState: federationStateRequest,
  SystemMetadata: systemMetadataRequest,
  PeeringWrite: peeringWriteRequest,
  PeeringDelete: peeringNameRequest,
  PeeringTerminateByID: peeringIdRequest,
  PeeringTrustBundleWrite: trustBundleWriteRequest,
  PeeringTrustBundleDelete: peeringNameRequest,
  PeeringSecretsWrite: peeringSecretsRequest,
  Resource: resourceRequest,
  ManualVirtualIPs: serviceVirtualIp,
  KVHistory: kvHistoryCommand,
}

/** Type bytes, including the ignorable bit that Consul sets on commands that older servers may skip. */
const TYPE_BYTES: Record<NumberedType, number> = {
  ...COMMAND_NUMBERS,
  CoordinateBatchUpdate: COMMAND_NUMBERS.CoordinateBatchUpdate | IGNORABLE,
  ConnectCALeaf: COMMAND_NUMBERS.ConnectCALeaf | IGNORABLE,
  KVHistory: COMMAND_NUMBERS.KVHistory | IGNORABLE,
}

const TYPES = new Map<number, NumberedType>(
  Object.entries(COMMAND_NUMBERS).map(([type, number]) => [number, type as NumberedType]),
)

/** @param type the type byte without the ignorable bit */
export function isKnownCommand(type: number): boolean {
  return TYPES.has(type)
}

/** This byte follows the identity in commands of these types, except in those of 0.7.0 and earlier. */
const VALIDATED = 0xc3
const VALIDATED_TYPES: ReadonlySet<NumberedType> = new Set(['ConfigEntry', 'PreparedQuery'] as const)

/** Maximum size of one command: half the size limit of a Raft request. */
const COMMAND_BYTES_MAX = 128 << 20

const writer = new Writer(4096, 'plain', COMMAND_BYTES_MAX).borrowing()

/**
 * @returns the command's bytes (see `Writer.takeRetained`)
 * @throws MsgpackError (too-large)
 */
export function encodeCommand(command: Command | OpaqueCommand): Uint8Array {
  writer.clear()
  if (command.type === 'Opaque') {
    writer.byte(command.number | (command.ignorable ? IGNORABLE : 0))
    writer.append(command.data)
  } else if (command.type === 'KVRestore') {
    for (const piece of encodeRestore(command)) writer.append(piece)
  } else {
    // Consul 1.8 can join a cluster that has an identity, and would otherwise crash on it.
    const isIdentity = command.type === 'SystemMetadata' && command.body?.Entry?.Key === IDENTITY_KEY
    writer.byte(TYPE_BYTES[command.type] | (isIdentity ? IGNORABLE : 0))
    const codec = BODIES[command.type] as Codec<unknown>
    codec.write(writer, command.body)
    if (command.stamp !== undefined) writeStamp(writer, command.stamp)
    if (command.write !== undefined) {
      writeLoggedWrite(writer, command.write)
      if (VALIDATED_TYPES.has(command.type) && !command.isUnvalidated) writer.byte(VALIDATED)
    }
  }
  return writer.takeRetained()
}

/**
 * Large byte values in the result (KV values) are views of `data`. Do not modify `data` afterwards, and note that
 * retaining a view retains the whole buffer; the store copies them. Trailing bytes other than a stamp and an identity
 * are ignored.
 * @throws MsgpackError if the command is empty, truncated or malformed
 */
export function decodeCommand(data: Uint8Array): Command | OpaqueCommand {
  if (data.length === 0) throw new MsgpackError('truncated', 'empty command', 0)
  if (isRestore(data)) return decodeRestore([data])
  const number = data[0]! & ~IGNORABLE
  const type = TYPES.get(number)
  if (type === undefined)
    return { type: 'Opaque', number, ignorable: (data[0]! & IGNORABLE) !== 0, data: data.subarray(1) }
  const reader = new Reader(data, 1, data.length, true)
  return withTrailers(type, BODIES[type].read(reader), data, reader)
}

const DOCUMENT_TYPES: ReadonlySet<NumberedType> = new Set(['ConfigEntry', 'Register', 'Txn', 'PreparedQuery'] as const)

/** Like `decodeCommand`, for the commands with a document that can have very many values. Undefined for the others. */
export function decodeDocumentCommand(data: Uint8Array): Slices<Command> | undefined {
  // A restore has the type number of a transaction.
  if (isRestore(data)) return undefined
  const type = TYPES.get(data[0]!)
  return type !== undefined && DOCUMENT_TYPES.has(type) ? decodeInSteps(type, data) : undefined
}

function* decodeInSteps(type: NumberedType, data: Uint8Array): Slices<Command> {
  const reader = new Reader(data, 1, data.length, true)
  return withTrailers(type, yield* decodeInSlices<unknown>(reader, BODIES[type].read), data, reader)
}

function withTrailers(type: NumberedType, body: unknown, data: Uint8Array, reader: Reader): Command {
  const command = { type, body } as Command
  const stamp = readStamp(data, reader)
  const write = readLoggedWrite(reader)
  if (stamp !== undefined) command.stamp = stamp
  if (write === undefined) return command
  command.write = write
  if (VALIDATED_TYPES.has(type) && data[reader.at] !== VALIDATED) command.isUnvalidated = true
  return command
}
