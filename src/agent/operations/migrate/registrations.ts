/**
 * Reads the services and checks that were registered over HTTP with a Consul agent. The file contents have the same
 * format as ours.
 */
import { messageOf } from '../../../base/message-of.ts'
import type { PersistFolder } from '../../../core/local/local.ts'
import type { ConsulData } from '../../../host/consul-data/consul-data.ts'
import { canonicalName, FOLDERS, oldestFirst } from '../../services/file-names.ts'

export interface Registrations {
  /** File contents, keyed by the names that our agent uses. */
  files: Map<string, Uint8Array>
  counts: Record<PersistFolder, number>
  /** Malformed files, which Consul skips at startup too. */
  unreadable: { name: string; why: string }[]
}

export async function readRegistrations(from: Pick<ConsulData, 'list' | 'read'>): Promise<Registrations> {
  const registrations: Registrations = {
    files: new Map(),
    counts: { services: 0, 'services/configs': 0, checks: 0, 'checks/state': 0 },
    unreadable: [],
  }
  for (const folder of FOLDERS) {
    const before = registrations.files.size
    for (const each of oldestFirst(await from.list(folder))) {
      const name = `${folder}/${each}`
      const bytes = await from.read(name)
      if (bytes === undefined) continue
      try {
        const localName = canonicalName(folder, JSON.parse(bytes.toString()))
        if (localName === undefined) throw new Error('it has no ID')
        registrations.files.set(localName, bytes)
      } catch (error) {
        registrations.unreadable.push({ name, why: messageOf(error) })
      }
    }
    registrations.counts[folder] = registrations.files.size - before
  }
  return registrations
}
