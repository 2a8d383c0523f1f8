/** Loads a snapshot into memory, and derives the settings that its servers probably had. */
import type { Index, WallMs } from '../../base/text/units.ts'
import { nodeOfService } from '../../core/store/catalog/catalog-reads.ts'
import { memoryRows } from '../../core/store/engine/memory.ts'
import type { ReadTxn } from '../../core/store/engine/rows.ts'
import { serviceNamePrefix } from '../../core/store/engine/tables.ts'
import { makeStore, type Store } from '../../core/store/store.ts'
import { readArchive } from '../../wire/archive/archive.ts'
import { SnapshotError, StateReader } from '../../wire/archive/snapshot.ts'
import { timeOfSnapshotId } from '../../wire/archive/snapshot-meta.ts'
import { describeUnknown } from '../../wire/archive/unknown-parts.ts'
import { loadConfig } from '../config/build.ts'
import type { RuntimeConfig } from '../config/runtime.ts'

export interface FrozenState {
  store: Store
  index: Index
  /** 0 if the snapshot does not tell, so that nothing in it has expired. */
  takenAt: WallMs
  /** Describes the parts that a later version wrote, and that are therefore not served. */
  unknown: string[]
}

/** @throws SnapshotError, or any error from `archive` */
export async function loadState(archive: AsyncIterable<Uint8Array>): Promise<FrozenState> {
  const store = makeStore(memoryRows())
  const replacement = store.replace()
  const reader = new StateReader(replacement.txn)
  try {
    const { id, index } = await readArchive(archive, (bytes) => reader.push(bytes))
    const { unknown } = reader.finish()
    replacement.commit(index)
    return { store, index, takenAt: timeOfSnapshotId(id) ?? 0, unknown: unknown.map(describeUnknown) }
  } catch (cause) {
    store.close()
    if (!(cause instanceof SnapshotError)) throw cause
    throw new SnapshotError(`the file is damaged, or is no snapshot: ${cause.message}`, { cause })
  }
}

/**
 * A snapshot holds no configuration. ACLs are enabled even if it has none, since the UI logs in through them.
 * @throws ConfigError
 */
export function configOf(store: Store, settings: Record<string, unknown> = {}): RuntimeConfig {
  const hasAcls = store.read((txn) => txn.tableIndex('acl-policies')) > 0
  const defaults = {
    datacenter: store.read(datacenterOf) ?? 'dc1',
    acl: { enabled: true, default_policy: hasAcls ? 'deny' : 'allow' },
    enable_debug: false,
  }
  // Only dev mode needs no data directory.
  const { config } = loadConfig({ args: ['-dev'], hostname: 'snapshot', interfaces: [], defaults, settings })
  // A secondary datacenter answers from its own copies, as there is no primary to ask.
  return { ...config, dev: false, primaryDatacenter: config.datacenter, dns: { ...config.dns, recursors: [] } }
}

/** The leader registers the servers with the name of its datacenter. */
function datacenterOf(txn: ReadTxn): string | undefined {
  for (const server of txn.by('services-by-name', serviceNamePrefix('consul'))) {
    const { Datacenter } = nodeOfService(txn, server)
    if (Datacenter !== '') return Datacenter
  }
  return undefined
}
