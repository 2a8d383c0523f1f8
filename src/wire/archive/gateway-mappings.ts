/**
 * Encodes the mappings of gateways for a snapshot. Consul rebuilds them from the config entries instead, but those of a
 * wildcard depend on the order of past writes, and decide when a virtual IP is freed.
 */
import type { ReadTxn, WriteTxn } from '../../core/store/engine/rows.ts'
import type { MappingRow } from '../../model/mesh/gateway.ts'
import { MsgpackError, Reader, Writer } from '../msgpack/msgpack.ts'
import { bool, text } from '../schema.ts'
import { gatewayService } from '../structs/gateway.ts'

const BLOCK_BYTES = 16 * 1024

/** A block says whether it is the first, and then has rows. There is always one. */
export function* mappingBlocks(rows: ReadTxn): Generator<Uint8Array> {
  const w = new Writer(2 * BLOCK_BYTES)
  bool.write(w, true)
  for (const row of rows.prefix('gateway-services', '')) {
    if (w.at >= BLOCK_BYTES) {
      yield w.take()
      bool.write(w, false)
    }
    gatewayService.write(w, row)
    text.write(w, row.inConsul ?? '')
  }
  yield w.take()
}

/**
 * The first block discards the mappings that the config entries have rebuilt.
 * @throws MsgpackError, but never with the reason `truncated`, which would ask the snapshot's reader to wait for more
 */
export function loadMappingBlock(txn: WriteTxn, block: Uint8Array): void {
  const r = new Reader(block)
  try {
    if (bool.read(r)) txn.deleteUnder('gateway-services', '')
    while (r.at < block.length) {
      const row: MappingRow = gatewayService.read(r)
      const inConsul = text.read(r)
      if (inConsul === 'overwritten' || inConsul === 'deleted') row.inConsul = inConsul
      txn.put('gateway-services', row)
    }
  } catch (error) {
    if (!(error instanceof MsgpackError)) throw error
    throw new MsgpackError('malformed', `malformed gateway mappings (${error.message})`, 0)
  }
}
