/**
 * Serves `ExchangeSecret` on the public gRPC ports, to callers of another organization. A follower forwards it to the
 * leader, which checks the secret (core/methods/peering/secrets.ts).
 */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { isEstablishmentSecret } from '../../../core/methods/peering/secrets.ts'
import type { Store } from '../../../core/store/store.ts'
import { ConsulError } from '../../../model/errors.ts'
import { INVALID_ESTABLISHMENT_SECRET, PEERING_DISABLED } from '../../../model/peering/peering.ts'
import type { Caller } from '../../../model/rpc.ts'
import type { GrpcMethods } from '../../../serve/grpc/call.ts'
import { rawUnary } from '../../../serve/grpc/methods.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import { decode, encode } from '../../../wire/protobuf/protobuf.ts'
import { GRPC_METHODS } from '../../../wire/rpc/grpc-methods.ts'

/** A request holds two UUIDs. */
const REQUEST_BYTES_MAX = 1 << 10
/**
 * Maximum concurrent calls with a secret that this server does not know. Only the leader can tell whether it is wrong
 * or just new, and anybody who reaches the port can call.
 */
const UNKNOWN_CALLS_MAX = 4

const INVALID = new GrpcError(GRPC.permissionDenied, INVALID_ESTABLISHMENT_SECRET)
const DISABLED = new GrpcError(GRPC.failedPrecondition, PEERING_DISABLED)
const BUSY = new GrpcError(GRPC.unavailable, 'too many secret exchanges at once, try again')
const FAILED = new GrpcError(GRPC.unavailable, 'the cluster cannot exchange secrets now, see the log of its servers')

export interface ExchangeServiceDeps {
  enabled: boolean
  store: Pick<Store, 'read'>
  caller: Caller
  log: Log
}

export function exchangeMethods({ enabled, store, caller, log }: ExchangeServiceDeps): GrpcMethods {
  const { path, args, reply } = GRPC_METHODS['Peering.ExchangeSecret']
  let unknownCalls = 0
  return {
    [path]: rawUnary(REQUEST_BYTES_MAX, async (call, message) => {
      if (!enabled) throw DISABLED
      const request = decode(args, message)
      const isKnown = store.read((txn) => isEstablishmentSecret(txn, request))
      if (!isKnown && unknownCalls >= UNKNOWN_CALLS_MAX) throw BUSY
      if (!isKnown) unknownCalls += 1
      try {
        call.send(encode(reply, await caller.call('Peering.ExchangeSecret', request)))
      } catch (error) {
        if (error instanceof ConsulError && error.code === 'permission-denied') throw INVALID
        // The reason may name this cluster's servers.
        log[isKnown ? 'warn' : 'debug']('failed to exchange a peering secret', { error: messageOf(error) })
        throw FAILED
      } finally {
        if (!isKnown) unknownCalls -= 1
      }
    }),
  }
}
