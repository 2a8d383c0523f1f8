/** Loads what a client agent knew of its cluster before its restart, and keeps that record on the disk. */
import { createHash } from 'node:crypto'
import { type Disposables, stop } from '../../../base/disposables.ts'
import type { ClientStart } from '../../../core/gossip/cluster-memory.ts'
import { IdentityFile } from '../../../host/disk/identity-file.ts'
import type { Disk, Host } from '../../../host/host.ts'
import { type ClientRecord, parseClientRecord } from '../../../model/cluster/client-record.ts'
import type { JoinConfig, RuntimeConfig } from '../../config/runtime.ts'
import { parseJoin } from './addresses.ts'
import type { SerfSnapshot } from './serf-snapshot.ts'

export interface ClientStartDeps {
  config: Pick<RuntimeConfig, 'gossip' | 'nodeName' | 'ports'>
  host: Host
  disk: Disk
  disposables: Disposables
}

export async function loadClientStart(
  { config, host, disk, disposables }: ClientStartDeps,
  snapshot: SerfSnapshot | undefined,
): Promise<{ client: ClientStart; onIdentity(record: ClientRecord): void }> {
  const file = disposables.adopt(new IdentityFile(host, disk, 'serf/identity.json'), stop)
  const others = snapshot?.lastMembers.filter(({ name }) => name !== config.nodeName) ?? []
  const client = {
    record: await file.read(parseClientRecord),
    joinList: digestOf(config.gossip.lan.join),
    lastMembers: others.map(({ address }) => parseJoin(address, config.ports.serfLan)),
    hasLeft: (snapshot?.previous.length ?? 0) === 0,
  }
  return { client, onIdentity: (record) => file.write(record) }
}

/** The addresses themselves are not stored, since those of cloud auto-join may have secrets. Their order is ignored. */
function digestOf({ atStart, retry }: JoinConfig): string {
  const addresses = [...new Set([...atStart, ...retry])].sort()
  return addresses.length === 0 ? '' : createHash('sha256').update(JSON.stringify(addresses)).digest('hex').slice(0, 16)
}
