/**
 * Encoding of a KV restore. It is a transaction of `cas` and `delete-cas` operations, so that Consul and earlier
 * releases reach the same values without any history. They ignore its first field, `Restore`, which tells this version
 * to decode and apply the operations in time slices. A large one is chunked between operations, and is never joined in
 * memory.
 */
import { COMMAND_NUMBERS, type Command, type Stamp } from '../../model/command.ts'
import { ConsulError } from '../../model/errors.ts'
import type { KVRestoreCommand, RestoreOp, RestoreRun } from '../../model/kv/history.ts'
import { encodeWith, MsgpackError, Reader, Writer } from '../msgpack/msgpack.ts'
import { bytes, int, keyOf, sparse, struct, text, textOf, u64 } from '../schema.ts'
import { readLoggedWrite, writeLoggedWrite } from './logged-write.ts'

type RestoreCommand = Extract<Command, { type: 'KVRestore' }>

const RESTORE = keyOf('Restore')
const OPS = keyOf('Ops')
const START = Uint8Array.of(COMMAND_NUMBERS.Txn, 0x82, ...RESTORE)
const ARRAY_32 = 0xdd
const ARRAY_32_BYTES = 5
/** A run ends with the operation that takes it past this size. */
const RUN_BYTES = 256 * 1024

const header = struct<{
  Prefix: string
  Time: number
  AccessorID: string
  Identity?: string
  Write?: Uint8Array | null
}>({
  Prefix: text,
  Time: int,
  AccessorID: text,
  Identity: sparse(text),
  Write: sparse(bytes),
})
const operation = struct<{ KV: RestoreOp }>({
  KV: struct<RestoreOp>({
    Verb: textOf<RestoreOp['Verb']>(),
    DirEnt: struct<RestoreOp['DirEnt']>({ Key: text, Value: bytes, Flags: u64, LockIndex: int, ModifyIndex: int }),
  }),
})

/** Encodes the operations as they are planned. */
export class RestoreEncoder {
  readonly #writer = new Writer()
  readonly #runs: RestoreRun[] = []
  #count = 0
  #bytes = 0

  get bytes(): number {
    return this.#bytes + this.#writer.at
  }

  add(KV: RestoreOp): void {
    operation.write(this.#writer, { KV })
    this.#count += 1
    if (this.#writer.at >= RUN_BYTES) this.#endRun()
  }

  finish(Prefix: string): KVRestoreCommand {
    if (this.#writer.at > 0) this.#endRun()
    return { Prefix, Count: this.#count, Runs: this.#runs }
  }

  #endRun(): void {
    this.#bytes += this.#writer.at
    this.#runs.push(runOf(this.#writer.take()))
  }
}

/** @returns the pieces of the command, each of which can be a chunk */
export function encodeRestore({ body, stamp, write }: RestoreCommand): Uint8Array[] {
  const identity = write && { Write: encodeWith((w) => writeLoggedWrite(w, write)) }
  const w = new Writer()
  w.append(START)
  header.write(w, {
    Prefix: body.Prefix,
    Time: stamp?.time ?? 0,
    AccessorID: stamp?.accessor ?? '',
    Identity: stamp?.identity,
    ...identity,
  })
  w.append(OPS)
  w.byte(ARRAY_32)
  for (const shift of [24, 16, 8, 0]) w.byte((body.Count >>> shift) & 0xff)
  return [w.take(), ...body.Runs.map(({ bytes }) => bytes)]
}

export function isRestore(data: Uint8Array): boolean {
  return data[0] === START[0] && START.every((byte, at) => data[at] === byte)
}

/** @throws MsgpackError if the start is malformed. The operations are decoded when they are iterated */
export function decodeRestore([first, ...rest]: readonly Uint8Array[]): RestoreCommand {
  const r = new Reader(first!, START.length)
  const { Prefix, Time, AccessorID, Identity, Write } = header.read(r)
  // The reader would expect the array's elements in the same piece.
  const array = r.key(OPS) ? first!.subarray(r.at) : undefined
  if (array?.[0] !== ARRAY_32 || array.length < ARRAY_32_BYTES) {
    throw new MsgpackError('malformed', 'a restore lacks its operations', r.at)
  }
  const Count = new DataView(array.buffer, array.byteOffset).getUint32(1)
  const Runs = [array.subarray(ARRAY_32_BYTES), ...rest].filter(({ length }) => length > 0).map(runOf)
  const stamp: Stamp = { time: Time, accessor: AccessorID, ...(Identity && { identity: Identity }) }
  const write = Write ? readLoggedWrite(new Reader(Write)) : undefined
  return { type: 'KVRestore', body: { Prefix, Count, Runs }, ...(Time > 0 && { stamp }), ...(write && { write }) }
}

function runOf(bytes: Uint8Array): RestoreRun {
  return {
    bytes,
    *ops() {
      const r = new Reader(bytes, 0, bytes.length, true)
      try {
        while (r.at < bytes.length) yield operation.read(r).KV
      } catch (error) {
        throw error instanceof MsgpackError ? new ConsulError('refused', `malformed restore: ${error.message}`) : error
      }
    },
  }
}
